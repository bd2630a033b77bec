"""Runs the view as a child process, chooses the cluster's active view, and serves the view's requests."""
