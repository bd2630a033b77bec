"""Backups as earlier commits wrote them: `python -m tests.formats.recorded_backups FORMAT` records a format, once."""

import os
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.formats.recorded import check_out, leave_orders
from tests.node.backup.store import ACCESS_KEY, SECRET_KEY, Prefix, back_up, serving
from tests.node.cells.cells import Cells
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.events.sending import event, send
from tests.view.settings import OPTIONS, set_up

# The commit that first wrote each backup format.
FIRST_COMMITS = {1: "5082e75", 2: "c808938", 3: "b9aa1e7", 4: "697bd6e", 5: "9f4abd8"}
# The release that first wrote each backup format. docs/reference/releases.md has the same list.
FIRST_RELEASES = {1: "1.0.0", 2: "1.1.0", 3: "1.2.0", 4: "1.7.0", 5: "1.8.0"}


def archive_of(version):
    return Path(__file__).with_name(f"backup-{version}.tar.xz")


def layout_of(version):
    return () if version == 1 else ("--partitions", "3")


def back_up_one_cell(version, folder, prefix, program):
    view = OPTIONS if version >= 4 else ()
    with NodeProcess(folder / "data", *prefix.options, *layout_of(version), *view, program=program) as node:
        leave_orders(node)
        if view:
            with ViewClient(node.port) as client:
                set_up(client, node.port)
                send(client, event("in the checkpoint"))
        assert back_up(node, 1) == "done"
        if view:
            with ViewClient(node.port) as client:
                send(client, event("in the log"))
        node.wait_until(lambda: node.take_jobs(timeout_ms=1000))
        assert back_up(node, 2) == "done"
        server = node.log_server()
    server.wait(60)


def back_up_cells(folder, prefix, program):
    """The orders follow the snapshots, so that their requests are in the index. The archive keeps their log."""
    with Cells(folder, *prefix.options, "--archive-interval", "3600", partitions=2, program=program) as cluster:
        assert back_up(cluster.nodes[0], 1) == "done"
        leave_orders(cluster.nodes[0])
        assert back_up(cluster.nodes[0], 2) == "done"
        cluster.stop_all()


def record(version, folder):
    """Record backup 2. From format 3 on, it builds on backup 1. Format 4 has a view, and format 5 has two cells."""
    os.environ.update(FLOWPLANE_ENGINE_BACKUP_ACCESS_KEY=ACCESS_KEY, FLOWPLANE_ENGINE_BACKUP_SECRET_KEY=SECRET_KEY)
    program = check_out(FIRST_COMMITS[version], folder)
    with serving(folder) as store:
        prefix = Prefix(store)
        if version == 5:
            back_up_cells(folder, prefix, program)
        else:
            back_up_one_cell(version, folder, prefix, program)
    with tarfile.open(archive_of(version), "x:xz") as archive:
        for path in sorted(filter(Path.is_file, prefix.folder.rglob("*"))):
            archive.add(path, path.relative_to(prefix.folder))


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        record(int(sys.argv[1]), Path(temporary))
