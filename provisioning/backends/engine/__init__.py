"""Code shared by all backends: requests to nodes, engine certificates and the backup store.

A `NodeClient` reaches a node's management interface, through a local socket or the Kubernetes API server's proxy.
"""
