"""The routes that pass a question or a repair on to a cluster's view."""
