"""What every backend does with an engine: what its node is asked, its certificate, and its backups in the store.

The way to a node's management interface is a `Door`: a socket on this machine, or the API server's proxy.
"""
