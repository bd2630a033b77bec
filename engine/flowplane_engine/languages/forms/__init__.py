"""Checks what a person has entered in a form-js form, and turns it into variables."""
