"""A gRPC server on asyncio: unary calls and server streaming over HTTP/2, with or without TLS.

Other HTTP requests on the same port, over HTTP/1.1 or HTTP/2, go to one service (`node.server.http`).
"""

from flowplane_engine.node.server.certificate import CertificateError, CertificateFiles
from flowplane_engine.node.server.limits import Limits
from flowplane_engine.node.server.method import Method
from flowplane_engine.node.server.server import RpcServer

__all__ = ["CertificateError", "CertificateFiles", "Limits", "Method", "RpcServer"]
