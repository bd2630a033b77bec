"""TLS and credentials in front of OpenSearch, whose security plugin is not among its Maven artifacts."""

import base64
import hashlib
import re
from http.server import BaseHTTPRequestHandler

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from tests.view.receiver import Receiver

USER = {"username": "exporter", "password": "päss word"}
API_KEY = "id:hidden"
AWS_KEY = {"aws_access_key_id": "TENANT", "aws_secret_access_key": "hid/den", "aws_region": "eu-west-1"}
_ACCEPTED = (
    f"Basic {base64.b64encode(':'.join(USER.values()).encode()).decode()}",
    f"ApiKey {base64.b64encode(API_KEY.encode()).decode()}",
)


class _Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        proxy, body = self.server, self.rfile.read(int(self.headers["content-length"]))
        path = self.path.removeprefix("/search")
        is_signed = self.headers["authorization"].startswith("AWS4")
        if is_signed and not self._has_right_signature(body):
            self._respond(403, b'{"message": "The request signature does not match."}')
        elif proxy.is_serverless and "_index_template" in path and re.search(b"_shards|_replicas", body):
            self._respond(400, b'{"error": {"type": "illegal_argument_exception"}}')
        elif proxy.is_serverless and "_settings" in path:
            self._respond(200, b"{}")
        elif not is_signed and self.headers["authorization"] not in _ACCEPTED:
            self._respond(401, b"Unauthorized")
        elif own := next((response for part, response in proxy.responses.items() if part in path), None):
            self._respond(*own)
        else:
            headers = {"content-type": self.headers["content-type"]}
            response = proxy.opensearch.request(self.command, path, content=body, headers=headers)
            if not (proxy.loses_bulk_responses and "_bulk" in path):
                self._respond(response.status_code, response.content)

    do_GET = do_PUT = do_DELETE = do_POST  # noqa: N815 - the base class looks for these names

    def _has_right_signature(self, body):
        names, signature = re.search("SignedHeaders=(.*), Signature=(.*)", self.headers["authorization"]).groups()
        headers = {name: self.headers[name] for name in names.split(";")}
        headers["x-amz-content-sha256"] = hashlib.sha256(body).hexdigest()
        request = AWSRequest(self.command, self.server.url(self.path), headers, body)
        request.context["timestamp"] = self.headers["x-amz-date"]
        *key, region = AWS_KEY.values()
        auth = SigV4Auth(Credentials(*key), "es", region)
        return signature == auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)

    def _respond(self, status, body):
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        """Keep the tests' output clean."""


class Proxy(Receiver):
    """Passes requests on, except those whose path contains a key of `responses`."""

    is_serverless = False

    def __init__(self, folder, opensearch):
        super().__init__(folder)
        self.RequestHandlerClass = _Handler
        self.opensearch, self.responses, self.loses_bulk_responses = opensearch, {}, False

    def handle_error(self, *_):
        """A view that is killed leaves its request."""

    def destination(self, prefix, credentials=USER):
        certificate = self.certificate.read_text()
        return {"url": self.url("/search/"), "ca_certificate": certificate, "index_prefix": prefix, **credentials}
