"""Runs a node and kills it, or its log server, at a given point: `killing.py POINT VICTIM FILE OPTIONS...`.

The kill happens the first time that the node reaches the point while the file exists.
"""

import inspect
import os
import signal
import sys
from pathlib import Path

import psutil
from flowplane_engine.__main__ import main
from flowplane_engine.node.partitions.partition import Partition
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.log.client import Client, LogClient
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.stream import Log
from flowplane_engine.storage.page_file import PageFile
from flowplane_engine.storage.records import RecordWriter
from flowplane_engine.storage.snapshots import SnapshotFolder

# Where the node is when the function is called, or when it returns.
COMMIT_POINTS = {
    "command-received": (Partition, "execute", "call"),
    "command-in-memory": (Partition, "execute", "return"),
    "record-encoded": (RecordWriter, "split", "return"),
    "append-started": (LogClient, "request", "call"),
    "append-sent": (Client, "publish", "return"),
    "append-answered": (LogClient, "request", "return"),
    "append-confirmed": (Log, "append", "return"),
    "callers-answered": (Partition, "_respond", "return"),
}
SNAPSHOT_POINTS = {
    "snapshot-written": (SnapshotFolder, "publish", "call"),
    "snapshot-published": (SnapshotFolder, "publish", "return"),
    "before-truncation": (Log, "delete_before", "call"),
    "log-truncated": (Log, "delete_before", "return"),
}
CHECKPOINT_POINTS = {
    "head-written": (PageFile, "commit", "call"),
    "pages-committed": (PageFile, "start_sync", "return"),
}
START_POINTS = {
    "folder-opened": (DataFolder, "open", "return"),
    "log-copied": (LogClient, "connect", "call"),
    "log-open": (PrivateLogs, "open", "return"),
}


def watch(point, victim, file):
    """Have the victim killed at the point once the file is there."""
    owner, name, moment = {**COMMIT_POINTS, **SNAPSHOT_POINTS, **CHECKPOINT_POINTS, **START_POINTS}[point]
    function = getattr(owner, name)

    def kill_if_due(when):
        if when == moment and file.exists():
            file.unlink()
            processes = [psutil.Process()] if victim == "node" else psutil.Process().children()
            for process in processes:
                os.kill(process.pid, signal.SIGKILL)

    def call(*arguments, **options):
        kill_if_due("call")
        result = function(*arguments, **options)
        kill_if_due("return")
        return result

    async def call_and_wait(*arguments, **options):
        kill_if_due("call")
        result = await function(*arguments, **options)
        kill_if_due("return")
        return result

    setattr(owner, name, call_and_wait if inspect.iscoroutinefunction(function) else call)


if __name__ == "__main__":
    _, point, victim, file, *options = sys.argv
    sys.argv = ["flowplane-engine", *options]
    watch(point, victim, Path(file))
    main()
