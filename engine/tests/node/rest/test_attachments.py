"""Documents over REST: the clients' ways to send them, bad input, and downloads that a browser cannot run."""

import json
import socket
import subprocess
from contextlib import ExitStack

import pytest
from flowplane_engine.node.gateway.calls.attachments import UploadPace
from tests.node.rest.client import SCAN, assert_refused, result_of

from tests.waiting import wait_until

LARGEST = 10 * 2**20
NAMED = json.dumps({"fileName": "ä.pdf", "expiresAt": "2099-01-01T01:00+01:00", "processInstanceKey": 7, "size": None})


@pytest.mark.parametrize(
    "parts",
    [
        [("files", ("a", b"1", "text/plain", {"X-Document-Metadata": NAMED}))],
        [("metadataList", (None, f"\ufeff[{NAMED}]")), ("files[]", b"1")],
        [("files", (None, b"1")), ("metadataList", ("blob", NAMED))],
    ],
)
def test_metadata_comes_in_a_header_a_list_or_a_part_for_each_file(rest, parts):
    (created,) = result_of(rest.http.post("documents/batch", files=parts))["createdDocuments"]
    expected = {"fileName": "ä.pdf", "expiresAt": "2099-01-01T00:00:00Z", "processInstanceKey": "7", "size": 1}
    assert (expected.items() <= created["metadata"].items(), rest.download(created)) == (True, b"1")


@pytest.mark.parametrize("name", [b'"\xc3\xa4"', b'"\xe4"', b'"?"; filename*="UTF-8\'\'%C3%A4"'])
def test_a_file_name_is_read_as_each_client_encodes_it(rest, name):
    body = b"\r\n\r\n--b\r\nContent-Disposition: form-data; name=file; filename=%s\r\n\r\n\r\n\r\nx--b\r\n--b--" % name
    stored = result_of(
        rest.http.post("documents", content=body, headers={"content-type": "multipart/form-data; boundary=b"})
    )
    assert (stored["metadata"]["fileName"], rest.download(stored)) == ("ä", b"\r\n\r\nx--b")


def test_bad_uploads_are_explained_and_store_nothing(rest, harness):
    for metadata, text in {
        "{": "not valid JSON",
        "[{}, {}]": "metadata for 2",
        '{"filename": "a"}': "no member 'filename'",
        '{"expiresAt": "2099-01-01T00:00"}': "with a zone",
        '{"expiresAt": "1970-01-01T00:00Z"}': "in the past",
        json.dumps({"customProperties": {"a": "x" * 20_000}}): "16,384 bytes",
    }.items():
        assert_refused(rest.http.post("documents", files={"file": b"1"}, data={"metadata": metadata}), 400, text)
    assert_refused(rest.http.post("documents", json={}), 415, "curl -F file=")
    assert_refused(rest.http.post("documents", files={"files": b"1"}), 400, "'files' is unknown")
    assert_refused(rest.http.post("documents", files=[("file", b"1")] * 2), 400, "one file")
    assert_refused(rest.http.post("documents?documentId=a%0A", files={"file": b"1"}), 400, "printable")
    assert_refused(rest.http.post("documents", files={"file": bytes(LARGEST + 1)}), 413, "10 MB")
    assert_refused(rest.http.request("GET", "document-links/x", content=b"1"), 413, "too long")
    assert harness.partition.engine.state.attachments.count == 0


def test_no_type_or_name_makes_a_download_active(rest):
    active = "TEXT/html", "image/svg+xml", "text/javascript", "text/plain;a=b,text/html", "a/b\r\nx: y", "ä/b"
    inert = "text/csv; charset=utf-8", "application/vnd.openxmlformats-officedocument.wordprocessingml.document"
    for media_type in (*active, *inert):
        stored = rest.upload(b"<script>", contentType=media_type, fileName='../ä";\r\n\u202e.html')
        headers = rest.http.get(f"documents/{stored['documentId']}").headers
        assert headers["content-type"] == (media_type if media_type in inert else "application/octet-stream")
    disposition = "attachment; filename=\".._______.html\"; filename*=UTF-8''.._%C3%A4%22%3B___.html"
    assert headers["content-disposition"] == disposition
    assert (headers["x-content-type-options"], headers["content-security-policy"][:8]) == ("nosniff", "sandbox;")


def test_a_link_cannot_be_changed_and_ends_with_its_time(rest, harness):
    first, second = (rest.post(f"documents/{rest.upload(it)['documentId']}/link")["url"] for it in (SCAN, b""))
    assert [rest.http.get(it).content for it in (first, second)] == [SCAN, b""]
    start, time, signature = first.rsplit("-", 2)
    for changed in (f"{start}-9{time}-{signature}", f"{second.rsplit('-', 2)[0]}-{time}-{signature}", first[:-1]):
        assert_refused(rest.http.get(changed), 404, "not valid")
    harness.advance_clock(3_600_000)
    assert_refused(rest.http.get(first), 404, "not valid")


def test_slow_clients_hold_only_a_few_files_in_memory_and_block_no_command(rest, harness):
    path = f"documents/{rest.upload(bytes(LARGEST))['documentId']}"
    with ExitStack() as clients:
        for status in (b"200", b"200", b"200", b"503"):
            client = clients.enter_context(socket.create_connection(("127.0.0.1", harness.port)))
            client.sendall(f"GET /v2/{path} HTTP/1.1\r\nHost: a\r\n\r\n".encode())
            assert client.recv(12, socket.MSG_WAITALL).endswith(status)
        assert_refused(rest.http.post("documents", files={"file": bytes(LARGEST)}), 503, "no room")
        rest.post("signals/broadcast", signalName="a", variables={"text": "x" * 3_000_000})
    wait_until(lambda: rest.http.get(path).is_success)


@pytest.mark.product
def test_http_2_gives_a_file_the_window_that_it_needs(rest, harness):
    curl = [
        "curl",
        "-sS",
        "--noproxy",
        "*",
        "--http2-prior-knowledge",
        "-F",
        "file=@-",
        f"{rest.http.base_url}documents",
    ]
    assert rest.download(json.loads(subprocess.check_output(curl, input=SCAN * 10, timeout=100))) == SCAN * 10


@pytest.mark.parametrize(("memory", "waits"), [(128, [0, 10, 15, 0, 10]), (0, [0] * 5)])
def test_uploads_bring_half_of_the_memory_limit_in_ten_seconds_also_after_a_pause(memory, waits):
    pace = UploadPace(memory)
    assert [pace.reserve(64, now) for now in (0, 0, 5, 100, 100)] == waits
