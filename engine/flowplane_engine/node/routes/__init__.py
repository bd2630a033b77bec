"""Receives the requests below /view/v1, /inbound and /engine-rest. The node answers some, and the view others."""
