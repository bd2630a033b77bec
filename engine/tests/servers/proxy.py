"""An HTTP proxy whose tunnels all end on loopback, whatever host they name."""

import base64
import select
import socket
import threading
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

VARIABLE = "FLOWPLANE_ENGINE_OUTBOUND_PROXY"
PASSWORD = "hid/den#pä@ss"


class _Handler(BaseHTTPRequestHandler):
    def do_CONNECT(self):
        self.server.targets.append(self.path)
        if self.headers["proxy-authorization"] != f"Basic {base64.b64encode(f'ann:{PASSWORD}'.encode()).decode()}":
            self.wfile.write(b"HTTP/1.1 407 Who\r\n\r\n")
            return
        with suppress(OSError), socket.socket() as far:
            far.connect(("127.0.0.1", int(self.path.rpartition(":")[2])))
            self.wfile.write(self.server.response)
            other = {far: self.connection, self.connection: far}
            while data := (ready := select.select(other, [], [])[0][0]).recv(65536):
                other[ready].sendall(data)


@contextmanager
def running_proxy():
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.targets, server.response = [], b"HTTP/1.0 200 Connection established\r\n\r\n"
        server.url = f"http://ann:{PASSWORD}@127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
