"""A server of access tokens on loopback, as every client of the protocol expects one."""

import base64
import http.server
import json
import ssl
import threading
from urllib.parse import parse_qs

from tests.node.gateway.tokens import Issuer

CLIENT_ID, CLIENT_SECRET = "fpc_client", "fps_secret"


class TokenServer:
    """Gives tokens to the one client that it knows."""

    def __init__(self, key_file, certificate, key):
        issuer = self.issuer = Issuer(key_file)

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["Content-Length"])).decode()
                fields = {name: values[0] for name, values in parse_qs(body).items()}
                credentials = f"{fields.get('client_id')}:{fields.get('client_secret')}"
                if self.headers["Authorization"]:
                    credentials = base64.b64decode(self.headers["Authorization"].removeprefix("Basic ")).decode()
                is_known = credentials == f"{CLIENT_ID}:{CLIENT_SECRET}"
                response = {"access_token": issuer.token(), "token_type": "Bearer", "expires_in": 600}
                content = json.dumps(response if is_known else {"error": "invalid_client"}).encode()
                self.send_response(200 if is_known else 401)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            def log_message(self, *_):
                pass

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self._thread = threading.Thread(target=self._server.serve_forever)
        self.url = f"https://127.0.0.1:{self._server.server_port}/oauth/token"

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()
