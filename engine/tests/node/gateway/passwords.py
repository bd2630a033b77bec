"""A token endpoint for nodes that take HTTP Basic."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl

CLIENT_ID = "fpc_client"
SECRET = "hidden +:%&=ü"


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        endpoint = self.server
        form = dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
        endpoint.requests.append(form)
        if endpoint.is_down:
            return
        status = 401
        answer = {"error": "invalid_client"}
        if (form["client_id"], form["client_secret"]) == (CLIENT_ID, endpoint.secret):
            status = 200
            token = endpoint.issuer.token(jti=str(len(endpoint.requests)), **endpoint.claims)
            answer = {"access_token": token, "expires_in": 600}
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_message(self, *_):
        """Keep the tests' output clean."""


class PasswordEndpoint(ThreadingHTTPServer):
    """Issues the tokens of an `Issuer`, with further `claims`, to the client that knows the `secret`."""

    request_queue_size = 100

    def __init__(self, issuer):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/oauth/token"
        self.issuer = issuer
        self.secret = SECRET
        self.claims = {}
        self.requests = []
        self.is_down = False

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
