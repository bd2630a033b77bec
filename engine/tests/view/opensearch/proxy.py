"""TLS and credentials in front of OpenSearch, whose security plugin is not among its Maven artifacts."""

import base64
from http.server import BaseHTTPRequestHandler

from tests.view.receiver import Receiver

USER = {"username": "exporter", "password": "päss word"}
API_KEY = "id:hidden"
_ACCEPTED = (
    f"Basic {base64.b64encode(':'.join(USER.values()).encode()).decode()}",
    f"ApiKey {base64.b64encode(API_KEY.encode()).decode()}",
)


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        proxy, body = self.server, self.rfile.read(int(self.headers["content-length"]))
        path = self.path.removeprefix("/search")
        if self.headers["authorization"] not in _ACCEPTED:
            self._respond(401, b"Unauthorized")
        elif own := next((response for part, response in proxy.responses.items() if part in path), None):
            self._respond(*own)
        else:
            headers = {"content-type": self.headers["content-type"]}
            response = proxy.opensearch.request(self.command, path, content=body, headers=headers)
            if not (proxy.loses_bulk_responses and "_bulk" in path):
                self._respond(response.status_code, response.content)

    do_GET = do_PUT = do_DELETE = do_POST  # noqa: N815 - the base class looks for these names

    def _respond(self, status, body):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Keep the tests' output clean."""


class Proxy(Receiver):
    """Passes requests on, except those whose path contains a key of `responses`."""

    def __init__(self, folder, opensearch):
        super().__init__(folder)
        self.RequestHandlerClass = _Handler
        self.opensearch, self.responses, self.loses_bulk_responses = opensearch, {}, False

    def handle_error(self, *_):
        """A view that is killed leaves its request."""

    def destination(self, prefix, credentials=USER):
        certificate = self.certificate.read_text()
        return {"url": self.url("/search/"), "ca_certificate": certificate, "index_prefix": prefix, **credentials}
