"""A node stops for good when its cluster runs elsewhere, and never for silence or garbage."""

import asyncio
import socket

import pytest
from flowplane_engine.node.backup.owner import OwnerLookup
from tests.node.backup.store import SECRET_KEY, back_up, with_limit
from tests.node.process import NodeProcess, has_unhandled_failure
from tests.view.receiver import Receiver

pytestmark = pytest.mark.faults


def test_a_replaced_node_stores_no_backup_and_starts_only_as_the_owner(tmp_path, prefix):
    never = with_limit("flowplane_engine.node.moves.fence", "POLL_SECONDS", 10**6)
    with NodeProcess(tmp_path / "data", *prefix.options, "--placement=0", program=never) as node:
        prefix.write("owner", b"1 or 2")
        assert back_up(node, 1) == "done"
        prefix.write("owner", b"1\n")
        node.request("/backup?number=2", "POST")
        assert (node.wait(), (prefix.folder / "1/2").exists()) == (15, False)

        node.options = ("--placement=0",)
        status, line = node.fail_to_start()
        assert (status, line.endswith("[replaced]")) == (15, True)
        node.options = *prefix.options, "--placement=1"
        node.start()
        node.kill()
        prefix.write("owner", b"2")
        assert (node.fail_to_start()[0], node.errors.count("listening")) == (15, 2)


@pytest.mark.parametrize("secret", ["wrong", SECRET_KEY], ids=["refuses", "is_outdated"])
def test_the_url_is_asked_whatever_the_store_says(tmp_path, prefix, secret):
    with Receiver(tmp_path) as server:
        server.page = b'{"placement": 4}'
        # This process does not trust the certificate.
        assert asyncio.run(OwnerLookup(None, server.url("/owner")).ask_url()) is None
        server.page = b"<html>"
        with NodeProcess(
            tmp_path / "data",
            *(*prefix.options, "--placement=3", "--owner-url", server.url("/owner")),
            program=with_limit("flowplane_engine.node.moves.fence", "POLL_SECONDS", 0.02),
            environment={"SSL_CERT_FILE": str(server.certificate), "FLOWPLANE_ENGINE_BACKUP_SECRET_KEY": secret},
        ) as node:
            for server.page in (b'{"placement": "4"}', b"[" * 100_000, b"\xff", b'{"placement": 3}'):
                node.wait_until(lambda enough=server.connections + 2: server.connections > enough)
            node.deploy()
            server.page = b'{"placement": 4}'
            assert (node.wait(), has_unhandled_failure(node.errors)) == (15, False)


def test_a_node_starts_while_the_store_and_the_url_hang(tmp_path, prefix):
    forever = with_limit("flowplane_engine.node.backup.owner", "_TIMEOUT_SECONDS", 10**6)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        options = *prefix.options, "--backup-endpoint", url, "--placement=0", "--owner-url", url
        with NodeProcess(tmp_path / "data", *options, program=forever) as node:
            assert node.stop() == 0
