"""The engine signs as AWS's own library does."""

from urllib.parse import parse_qsl, urlsplit

import pytest
from botocore.auth import S3SigV4Auth, SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from flowplane_engine.support.sigv4 import Signer

pytestmark = pytest.mark.parametrize("key", [("id", "a/b+c", ""), ("id", "a/b+c", "to/ken+=")])


def sign(auth, request, timestamp):
    request.context["timestamp"] = timestamp
    auth._modify_request_before_signing(request)
    auth._inject_signature_to_request(
        request, auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)
    )
    return request


@pytest.mark.parametrize(("service", "auth"), [("es", SigV4Auth), ("s3", S3SigV4Auth)])
@pytest.mark.parametrize("path", ["/", "/a%20b/c.*/_search?z=1&a-b=x%2Cy&a="])
def test_headers(key, service, auth, path):
    headers = Signer(service, "eu-west-1", *key).sign("POST", "host.test:8443", path, b"body")
    request = AWSRequest("POST", f"https://host.test:8443{path}", headers, b"body")
    sign(auth(Credentials(*key), service, "eu-west-1"), request, headers["x-amz-date"])
    assert {name.lower(): value for name, value in request.headers.items()} == headers


def test_presigned_url(key):
    query = {"Action": "kafka-cluster:Connect"}
    ours = dict(parse_qsl(urlsplit(Signer("kafka-cluster", "eu-west-1", *key).presign("host.test", query, 900)).query))
    auth = SigV4QueryAuth(Credentials(*key[:2], key[2] or None), "kafka-cluster", "eu-west-1", 900)
    request = sign(auth, AWSRequest("GET", "https://host.test/", params=query), ours["X-Amz-Date"])
    assert dict(parse_qsl(urlsplit(request.url).query)) == ours
