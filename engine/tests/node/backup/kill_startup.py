"""Kills a start at every Nth change to the folder, and starts again: `kill_startup.py RELEASE FOLDER N OPTIONS...`.

Each time on a copy of the folder. It prints a line for each: how many instances the current data and each previous
version have then.
"""

import asyncio
import json
import os
import shutil
import signal
import sys
from itertools import count
from multiprocessing import get_context
from pathlib import Path

import flowplane_engine

flowplane_engine.__version__ = sys.argv[1]

# ruff: noqa: E402 - they read the version
import flowplane_engine.node.backup.restoring
from flowplane_engine.node.settings import read_settings
from flowplane_engine.node.startup.data import open_data
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.log.private import PrivateLogs
from flowplane_engine.storage.log.server import PrivateLogServer
from flowplane_engine.storage.replay import Replay
from flowplane_engine.storage.snapshots import SnapshotFolder


def start(path, fatal_change):
    """Open the data in a process of its own, and return its exit code."""
    changes = count(1)

    def audit(event, arguments):
        is_change = event in {"os.rename", "shutil.rmtree"} or (event == "os.remove" and "moves" in str(arguments[0]))
        if is_change and next(changes) == fatal_change:
            os.kill(os.getpid(), signal.SIGKILL)

    def run():
        sys.addaudithook(audit)
        open_data(DataFolder(path), read_settings(["--data", str(path), *sys.argv[4:]]))

    process = get_context("fork").Process(target=run)
    process.start()
    process.join()
    return process.exitcode


async def count_instances(path):
    replay = Replay(SnapshotFolder(path / "snapshots").load_newest())
    logs = PrivateLogs(PrivateLogServer(path / "log"), {1: 1})
    try:
        await logs.open()
        await replay.read(logs.logs[1])
    finally:
        await logs.close()
    return sum(replay.engine.state.started_by_hour.values())


stride = int(sys.argv[3])
for change in count(stride, stride):
    copy = Path(shutil.copytree(sys.argv[2], f"{sys.argv[2]}-{change}"))
    first = start(copy, change)
    assert first in {0, -signal.SIGKILL}
    assert start(copy, None) == 0
    current, *previous = (asyncio.run(count_instances(path)) for path in (copy, *copy.glob("previous/*")))
    sys.stdout.write(json.dumps([current, sorted(set(previous))]) + "\n")
    sys.stdout.flush()
    shutil.rmtree(copy)
    if first == 0:
        break
