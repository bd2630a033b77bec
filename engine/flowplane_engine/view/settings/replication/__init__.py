"""Copies the view's settings to the log servers, and gets them back from there or from a backup."""
