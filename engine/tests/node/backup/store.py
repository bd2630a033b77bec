"""A real S3 server on a folder, and helpers for a node's backup routes."""

import io
import json
import re
import subprocess
import sys
import time
import uuid
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

import psutil
from minio import Minio
from tests.node.process import suspend

ACCESS_KEY, SECRET_KEY, BUCKET = "tests", "secret-of-the-tests", "backups"


class Store(NamedTuple):
    endpoint: str
    folder: Path
    process: psutil.Process

    @contextmanager
    def frozen(self):
        """Make the store accept connections but never respond."""
        suspend(self.process)
        try:
            yield
        finally:
            self.process.resume()


@contextmanager
def serving(folder, address="127.0.0.1"):
    (folder / BUCKET).mkdir()
    command = [Path(sys.executable).with_name("rclone"), "serve", "s3", "--config", "/dev/null", folder]
    command += ["--addr", f"{address}:0", "--auth-key", f"{ACCESS_KEY},{SECRET_KEY}"]
    log = folder / "log"
    with log.open("wb") as errors, subprocess.Popen(command, stderr=errors) as server:
        try:
            while not (found := re.search(r"(http://[\d.]+:\d+)/", log.read_text())):
                assert server.poll() is None, log.read_text()
                time.sleep(0.02)
            yield Store(found[1], folder / BUCKET, psutil.Process(server.pid))
        finally:
            server.kill()


class Prefix:
    """The part of the store that belongs to one test."""

    def __init__(self, store):
        self.name = uuid.uuid4().hex
        self.options = ("--backup-endpoint", store.endpoint, "--backup-bucket", BUCKET, "--backup-prefix", self.name)
        self.folder = store.folder / self.name
        address = store.endpoint.removeprefix("http://")
        self._client = Minio(address, ACCESS_KEY, SECRET_KEY, secure=False, region="local")

    def restoring(self, number, timeline=1):
        return (*self.options, "--data-epoch", str(timeline), "--restore-from", f"{self.name}/{number}")

    def restoring_time(self, moment, timeline=1):
        return (*self.options, "--data-epoch", str(timeline), "--restore-from", f"{self.name}@{moment.isoformat()}")

    def manifest(self, number):
        return json.loads((self.folder / "1" / str(number) / "manifest.json").read_text())

    def points(self):
        return [
            json.loads(content) for path in sorted(self.folder.glob("points/*/*.json")) if (content := path.read_text())
        ]

    def segments(self):
        return sorted(self.folder.glob("archive/*/*.tar.gz"))

    def write(self, path, content):
        """Write a file through the server, because it caches folders and file sizes."""
        self._client.put_object(BUCKET, self._key(path), io.BytesIO(content), len(content))

    def write_manifest(self, number, manifest):
        self.write(f"1/{number}/manifest.json", json.dumps(manifest).encode())

    def delete(self, path):
        self._client.remove_object(BUCKET, self._key(path))

    def _key(self, path):
        return str((self.folder / path).relative_to(self.folder.parent))

    def fetch(self, node, number, timeline=1):
        return finish(node, f"/restore?epoch={timeline}&from={self.name}/{number}")


def progress(node, path):
    response = json.loads(node.request(path)[1])
    return response["reason"] or response["state"]


def finish(node, path):
    """Start a task and return "done" or the reason why it failed."""
    node.wait_until(lambda: node.request(path, "POST")[0] == 200)
    node.wait_until(lambda: progress(node, path) != "running", 200)
    return progress(node, path)


def back_up(node, number=1):
    return finish(node, f"/backup?number={number}")


def with_limit(module, name, value):
    """Return the engine's program with another value for one of its limits."""
    # Setting a limit that was renamed would have no effect, and the test would prove nothing.
    code = f"import {module} as it; assert hasattr(it, {name!r}); it.{name} = {value}"
    return "-c", f"{code}; from flowplane_engine.__main__ import main; main()"


# On a busy machine, the last restore point may take longer than a node waits for it.
PATIENT_AT_STOP = with_limit("flowplane_engine.node.backup.archiving", "STOP_SECONDS", 50)


def note_time():
    """Return a time that lies between the commands before and after this call."""
    time.sleep(0.005)
    moment = datetime.now(UTC)
    time.sleep(0.005)
    return moment


def find_point(prefix, moment):
    """Return the restore point that covers a time, or None if it is not written yet."""
    return next((point for point in prefix.points() if point["taken_at"] >= moment.timestamp() * 1000), None)


def restart(node, *options, program=()):
    node.stop()
    node.options = options
    node.start(*program)
