"""Receives the requests below /view/v1 and /inbound. The node answers some, and passes the others to the view."""
