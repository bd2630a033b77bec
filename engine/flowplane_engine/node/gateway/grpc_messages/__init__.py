"""The plain values of the calls that gRPC has. Protocol buffers are only their encoding on a connection.

A client of gRPC and another node send them in that encoding. REST and the view's routes build them directly.
Variables are JSON as the client has written it, and the handler checks them.
"""
