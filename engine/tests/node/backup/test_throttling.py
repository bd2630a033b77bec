"""Every client of the store waits for a busy one, and does not blame the keys."""

import asyncio
import threading
from contextlib import closing
from dataclasses import replace
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from flowplane_engine.node.backup.archive import Archive
from flowplane_engine.node.backup.bucket import Bucket
from flowplane_engine.node.backup.contents import TransferFailed
from flowplane_engine.node.backup.owner import OwnerLookup
from flowplane_engine.storage.backup_location import StoreSettings
from minio.error import MinioException
from tests.node.backup.store import ACCESS_KEY, BUCKET, SECRET_KEY

from flowplane_shared.aws_identity import IDENTITY_VARIABLES


class Handler(BaseHTTPRequestHandler):
    """Gives the `planned` errors. For None, and after them, it passes a request on to the real store."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        if error := self.server.planned and self.server.planned.pop(0):
            status, code, retry_after = error
            content = f"<Error><Code>{code}</Code></Error>".encode()
            headers = {"retry-after": retry_after, "content-type": "application/xml"}
        else:
            with closing(HTTPConnection(self.server.upstream)) as connection:
                connection.request(self.command, self.path, body, dict(self.headers))
                response = connection.getresponse()
                status, headers, content = response.status, response.headers, response.read()
                del headers["transfer-encoding"]
        self.send_response_only(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(content)

    do_PUT = do_POST = do_GET  # noqa: N815 - the base class looks for these names


@pytest.fixture
def front(store, prefix, monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.planned, server.pauses, server.upstream = [], [], store.endpoint.removeprefix("http://")
        url = f"http://127.0.0.1:{server.server_port}"
        server.settings = StoreSettings(url, "local", BUCKET, True, prefix.name, ACCESS_KEY, SECRET_KEY)
        monkeypatch.setattr("flowplane_engine.node.backup.pool.sleep", server.pauses.append)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_each_step_of_a_transfer_is_repeated(front, prefix, tmp_path):
    bucket, key, content = Bucket(front.settings), f"{prefix.name}/large", b"x" * 6_000_000
    (tmp_path / "large").write_bytes(content)
    errors = (
        (429, "", "7"),
        (400, "RequestTimeout", ""),
        (503, "SlowDown", "soon"),
        (200, "SlowDown", ""),
        (429, "", ""),
    )
    front.planned = [step for error in errors for step in (error, None)]
    bucket.upload(key, tmp_path / "large")
    assert bucket.read(key, len(content)) == content
    assert (front.pauses[0], len(front.pauses)) == (7, 5)


@pytest.mark.parametrize(
    ("error", "pauses", "reason"),
    [
        ((429, "", ""), 5, "store_busy"),
        ((400, "RequestTimeout", ""), 5, "store_busy"),
        ((503, "SlowDown", ""), 5, "store_busy"),
        ((503, "", "3600"), 0, "store_busy"),
        ((502, "", ""), 3, "store_unreachable"),
        ((403, "InvalidAccessKeyId", ""), 0, "InvalidAccessKeyId"),
    ],
)
def test_a_lasting_error_has_its_own_reason(front, error, pauses, reason):
    front.planned = [error] * 10
    with pytest.raises((TransferFailed, MinioException), match=reason):
        Bucket(front.settings).read("any", 1)
    assert len(front.pauses) == pauses


@pytest.mark.parametrize(("error", "reason"), [((429, "", ""), "store_busy"), ((502, "", ""), "store_unreachable")])
def test_a_store_that_does_not_answer_is_not_taken_for_an_empty_one(front, prefix, tmp_path, error, reason):
    """A new chain would upload everything again, and leave the time since the last restore point uncovered."""
    front.planned = [error] * 10
    with pytest.raises(TransferFailed, match=reason):
        Archive(Bucket(front.settings), prefix.name, tmp_path).find_newest(reads_content=False)


def test_nor_is_a_store_whose_key_file_is_being_replaced(front, prefix, tmp_path, monkeypatch):
    for name in IDENTITY_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("AWS_SHARED_CREDENTIALS_FILE", str(tmp_path / "missing"))
    bucket = Bucket(replace(front.settings, access_key="", secret_key=""))
    with pytest.raises(TransferFailed, match="store_refused"):
        Archive(bucket, prefix.name, tmp_path).find_newest(reads_content=False)


def test_the_owner_lookup_waits_only_briefly(front, prefix):
    prefix.write("owner", b"7")
    front.planned = [(429, "", "30"), (429, "", "")]
    assert [asyncio.run(OwnerLookup(front.settings, "").ask_store()) for _ in range(2)] == [None, 7]


def test_a_throttled_token_service_is_busy_too(front, tmp_path, monkeypatch):
    for name in IDENTITY_VARIABLES:
        monkeypatch.delenv(name, raising=False)
    (tmp_path / "token").write_text("token")
    monkeypatch.setenv("AWS_WEB_IDENTITY_TOKEN_FILE", str(tmp_path / "token"))
    monkeypatch.setenv("AWS_ENDPOINT_URL_STS", front.settings.endpoint)
    front.planned = [(400, "Throttling", "")] * 6
    with pytest.raises(TransferFailed, match="store_busy"):
        Bucket(replace(front.settings, access_key="", secret_key="")).read("any", 1)
    assert front.planned == []
