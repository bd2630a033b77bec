"""Versions are deleted in a bucket that answers as the XML API of Google Cloud Storage is documented to."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit
from uuid import uuid4

import pytest

from provisioning.backends.engine.stores.store import BackupStore, StoreClient
from provisioning.domain.spec import BackupRef

CLUSTER = uuid4()
KEPT = f"{CLUSTER}/1/2/manifest.json", "14"


class GoogleBucket(BaseHTTPRequestHandler):
    """Lists one entry on each page."""

    def do_GET(self):
        query = dict(parse_qsl(urlsplit(self.path).query, keep_blank_values=True))
        if "versioning" in query:
            self.answer(200, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
        else:
            namespace = "http://doc.s3.amazonaws.com/2006-03-01"
            self.answer(200, f"<ListBucketResult xmlns='{namespace}'>{self.list_page(query)}</ListBucketResult>")

    def do_DELETE(self):
        address = urlsplit(self.path)
        self.server.stored.remove(
            (address.path.removeprefix("/backups/"), dict(parse_qsl(address.query))["generation"])
        )
        self.answer(204, "")

    def list_page(self, query):
        prefix = query["prefix"]
        entries = {entry for entry in self.server.stored if entry[0].startswith(prefix)}
        if query.get("delimiter"):
            entries = {(key[: key.index("/", len(prefix)) + 1], "") for key, _ in entries}
        after = query.get("marker", ""), query.get("generation-marker", "")
        key, generation = min((entry for entry in entries if entry > after), default=("", ""))
        if not key:
            return "<IsTruncated>false</IsTruncated>"
        page = f"<IsTruncated>true</IsTruncated><NextMarker>{key}</NextMarker>"
        if not generation:
            return f"{page}<CommonPrefixes><Prefix>{key}</Prefix></CommonPrefixes>"
        return (
            f"{page}<NextGenerationMarker>{generation}</NextGenerationMarker>"
            f"<Version><Key>{key}</Key><Generation>{generation}</Generation>"
            "<LastModified>2026-01-01T00:00:00.000Z</LastModified><Size>1</Size></Version>"
        )

    def answer(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body.encode())


@pytest.fixture
def server():
    with ThreadingHTTPServer(("127.0.0.1", 0), GoogleBucket) as server:
        server.stored = {KEPT, *((f"{CLUSTER}/1/1/manifest.json", generation) for generation in ("11", "12", "13"))}
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.shutdown()


def test_every_generation_of_a_backup_is_deleted(server):
    client = StoreClient(BackupStore(f"http://127.0.0.1:{server.server_port}", "auto", "backups", "key", "secret"))

    assert client.remove(BackupRef(CLUSTER, 1))

    assert server.stored == {KEPT}
