"""Operators' accounts and tokens, and their help for users who cannot sign in."""
