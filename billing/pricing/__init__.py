"""From usage and terms to amounts. Pure."""
