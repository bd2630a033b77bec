"""The node's clients of the store do not wait for one address, one part or one backup after another."""

import asyncio
import socket
import threading
from contextlib import ExitStack
from dataclasses import replace

import pytest
from flowplane_engine.node.backup.archive import Archive
from flowplane_engine.node.backup.bucket import Bucket
from flowplane_engine.node.backup.contents import DAMAGED_BACKUPS
from flowplane_engine.node.backup.owner import OwnerLookup
from flowplane_engine.storage.backup_location import StoreSettings
from minio import Minio
from tests.node.backup.store import ACCESS_KEY, BUCKET, SECRET_KEY, back_up
from tests.servers.silent_address import silent_address

# Amazon S3's names have eight addresses.
SILENT = [f"127.0.0.{number}" for number in range(2, 9)]


@pytest.fixture
def settings(store, prefix):
    return StoreSettings(store.endpoint, "local", BUCKET, True, prefix.name, ACCESS_KEY, SECRET_KEY)


@pytest.mark.timeout(25, func_only=True)
def test_silent_addresses_are_passed_over(settings, prefix, monkeypatch):
    port, look_up = int(settings.endpoint.rpartition(":")[2]), socket.getaddrinfo

    def resolve(host, *arguments):
        addresses = [*SILENT, "127.0.0.1"] if host == "store.example" else [host]
        return [entry for address in addresses for entry in look_up(address, *arguments)]

    prefix.write("notes", b"stored")
    named = replace(settings, endpoint=f"http://store.example:{port}")
    with ExitStack() as stack:
        for host in SILENT:
            stack.enter_context(silent_address(host, port))
        monkeypatch.setattr(socket, "getaddrinfo", resolve)

        assert Bucket(named).read(f"{prefix.name}/notes", 100) == b"stored"
        assert asyncio.run(OwnerLookup(named, "").ask_store()) == 0


def hold_until_together(monkeypatch, method, number):
    """Let the network delay these requests until this many are under way."""
    together, send = threading.Barrier(number, timeout=20), getattr(Minio, method)

    def send_together(*arguments, **options):
        together.wait()
        return send(*arguments, **options)

    monkeypatch.setattr(Minio, method, send_together)


def test_the_parts_of_a_large_segment_are_sent_together(settings, prefix, tmp_path, monkeypatch):
    content = b"".join(letter * 5 * 2**20 for letter in (b"a", b"b", b"c"))
    (tmp_path / "large").write_bytes(content)
    hold_until_together(monkeypatch, "_upload_part", 3)

    Bucket(settings).upload(f"{prefix.name}/large", tmp_path / "large")

    assert (prefix.folder / "large").read_bytes() == content


@pytest.mark.product
def test_a_damaged_chain_is_listed_once_for_all_its_backups(node, settings, prefix, tmp_path):
    assert back_up(node, 1) == "done"
    for number in range(2, 21):
        prefix.write_manifest(number, prefix.manifest(1))
    prefix.delete(prefix.segments()[0])
    listed = []

    class CountingBucket(Bucket):
        def list_folder(self, folder):
            listed.append(folder)
            return super().list_folder(folder)

    Archive(CountingBucket(settings), prefix.name, tmp_path).find_newest(reads_content=False)

    assert set(map(int, (tmp_path / DAMAGED_BACKUPS).read_text().split())) == set(range(1, 21))
    assert sum("/archive/" in folder for folder in listed) == 2
