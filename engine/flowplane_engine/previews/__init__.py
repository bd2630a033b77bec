"""Previews a deployment: its errors and warnings, what it changes, and which instances could migrate."""
