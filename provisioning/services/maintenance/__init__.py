"""Pending maintenance: operations that Flowplane requests in a cluster's window."""
