"""Issues tokens that the tests' Kafka accepts."""

import base64
import json
import time
from http.server import BaseHTTPRequestHandler
from urllib.parse import parse_qsl, unquote_plus

from joserfc import jwt
from tests.view.receiver import Receiver

CLIENT_ID, SECRET = "orders:1", "hidden +/%&=ü"


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        endpoint, form = self.server, dict(parse_qsl(self.rfile.read(int(self.headers["content-length"])).decode()))
        endpoint.requests.append(form)
        client = [form.get("client_id"), form.get("client_secret")]
        if self.path == "/basic":
            client = [
                *map(unquote_plus, base64.b64decode(self.headers.get("authorization", "")[6:]).decode().split(":"))
            ]
        status, answer = 401, {"error": "invalid_client", "error_description": str(client)}
        if client == [CLIENT_ID, SECRET]:
            planned = endpoint.planned.pop(0) if endpoint.planned else {}
            seconds = planned.get("seconds", 3600)
            claims = {"iss": "tests", "sub": CLIENT_ID, "iat": int(time.time()), "exp": int(time.time()) + seconds}
            claims["aud"] = (form | planned).get("audience", "kafka")
            token = jwt.encode({"alg": "ES256", "kid": endpoint.key.kid}, claims, endpoint.key)
            # A token of two seconds is used once, however slow the machine is.
            status, answer = 200, {"access_token": token, "expires_in": str(seconds - 2)}
        self.send_response(status)
        self.send_header("content-length", str(len(body := json.dumps(answer).encode())))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Keep the tests' output clean."""


class TokenEndpoint(Receiver):
    """/basic takes the credentials only in a header, and other paths only in the body.

    Attributes:
        planned: the `seconds` or the `audience` of the next tokens.
        settings: with which a source or an export reaches the broker.
    """

    def __init__(self, folder, kafka):
        super().__init__(folder)
        self.RequestHandlerClass, self.key, self.planned = _Handler, kafka.token_key, []
        self.settings = {
            "bootstrap_servers": kafka.oauth_address,
            "ca_certificate": kafka.certificate,
            "oauth_token_url": self.url("/basic"),
            "oauth_ca_certificate": self.certificate.read_text(),
            "oauth_client_id": CLIENT_ID,
            "oauth_client_secret": SECRET,
        }
