"""The manual's screenshots, and the sample data that they show."""
