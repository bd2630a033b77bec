"""Checks the access token of each call, without asking the control plane."""
