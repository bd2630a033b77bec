"""A gRPC server on asyncio: unary calls and server streaming over HTTP/2, with or without TLS.

Other HTTP requests on the same port, over HTTP/1.1 or HTTP/2, go to one service (`rpc.http`).
"""

from flowplane_engine.rpc.certificate import CertificateError, CertificateFiles
from flowplane_engine.rpc.limits import Limits
from flowplane_engine.rpc.method import Method
from flowplane_engine.rpc.server import RpcServer
from flowplane_engine.rpc.status import RpcError, RpcStatus

__all__ = ["CertificateError", "CertificateFiles", "Limits", "Method", "RpcError", "RpcServer", "RpcStatus"]
