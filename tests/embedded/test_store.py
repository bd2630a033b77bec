from __future__ import annotations

import contextlib
import io
from typing import TYPE_CHECKING

import pytest
from minio import Minio
from minio.error import MinioException

from embedded import store
from embedded.http_client import wait_for
from embedded.keyring import secret_file
from embedded.processes import OsProcess, processes_inside

if TYPE_CHECKING:
    from tools.testbench import Testbench


def client(bench: Testbench, secret: str | None = None) -> Minio:
    key = secret or secret_file(bench.home, "backup_s3_secret_key").read_text()
    return Minio(f"127.0.0.1:{bench.store_port}", store.ACCESS_KEY, key, secure=False, region=store.REGION)


def test_objects_survive_a_restart(bench: Testbench) -> None:
    bench.start_store()
    client(bench).put_object(store.BUCKET, "a/b", io.BytesIO(b"kept"), 4)
    store.stop_strays(bench.home)
    assert not processes_inside(bench.home.store)
    bench.start_store()
    assert client(bench).get_object(store.BUCKET, "a/b").data == b"kept"


def test_partial_upload_of_a_killed_server_is_not_listed(bench: Testbench) -> None:
    bench.start_store()
    client(bench).put_object(store.BUCKET, "whole/a", io.BytesIO(b"kept"), 4)
    client(bench).put_object(store.BUCKET, "torn/1", io.BytesIO(b"half"), 4)
    upload = bench.home.store / "data" / store.BUCKET / "torn" / "1"
    upload.rename(upload.with_name(".rclone_temp_put_1"))
    store.stop_strays(bench.home)
    bench.start_store()
    found = {entry.object_name for entry in client(bench).list_objects(store.BUCKET)}
    assert "whole/" in found
    assert "torn/" not in found


def test_a_folder_that_an_operator_puts_back_is_served(bench: Testbench) -> None:
    folder = bench.home.store / "data" / store.BUCKET / "returned"
    bench.start_store()
    client(bench).put_object(store.BUCKET, "returned/a", io.BytesIO(b"kept"), 4)
    store.stop_strays(bench.home)
    away = folder.rename(bench.home.store / "away")
    bench.start_store()
    assert not list(client(bench).list_objects(store.BUCKET, "returned/"))

    away.rename(folder)

    wait_for(lambda: next(client(bench).list_objects(store.BUCKET, "returned/"), None), seconds=30, what="The folder")
    assert client(bench).get_object(store.BUCKET, "returned/a").data == b"kept"


def test_store_refuses_a_wrong_key_and_hides_its_own(bench: Testbench) -> None:
    bench.start_store()
    secret = secret_file(bench.home, "backup_s3_secret_key").read_text()
    with pytest.raises(MinioException, match="Response code: 403"):
        list(client(bench, "wrong" * 8).list_objects(store.BUCKET))
    commands = [" ".join(process.command) for process in processes_inside(bench.home.store)]
    assert len(commands) == 1
    assert secret not in commands[0]


def test_the_store_listens_on_loopback_only(bench: Testbench) -> None:
    bench.start_store()
    (server,) = processes_inside(bench.home.store)
    assert listening(server) == {f"0100007F:{bench.store_port:04X}"}


def listening(process: OsProcess) -> set[str]:
    """Return the addresses of a process's listening TCP sockets (state 0A), in the kernel's format."""
    descriptors = set()
    for path in (process.folder / "fd").iterdir():
        with contextlib.suppress(FileNotFoundError):  # closed meanwhile
            descriptors.add(str(path.readlink()))
    lines = [
        line.split() for table in ("tcp", "tcp6") for line in (process.folder / "net" / table).read_text().splitlines()
    ]
    return {columns[1] for columns in lines if columns[3] == "0A" and f"socket:[{columns[9]}]" in descriptors}
