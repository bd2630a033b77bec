"""The manual inside the console, so that help always matches the installed release."""
