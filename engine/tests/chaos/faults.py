"""The faults. Each begins, lasts for a while, and ends; the nodes that it has killed are started again."""

import os
import shutil
import subprocess
import time
from contextlib import ExitStack, suppress

import psutil
from tests.chaos.machines import NODES, find_log_servers
from tests.view.client import find_view, has_ended

_BLOCK_BYTES = 4096
_LITTLE_ROOM_BYTES = 58 * 2**20
_HOUR_SECONDS = 3600
# Longer than a change of leader; and, for the network, than the log servers' election and their pings.
_SHORT_SECONDS, _LONG_SECONDS = 3, 14


class Faults:
    """Breaks a cluster. `kills` counts the processes that were killed."""

    def __init__(self, cluster, workload, random):
        self.kills = 0
        self._cluster = cluster
        self._workload = workload
        self._random = random
        # Each fault, and how often it is chosen.
        self.weights = {
            self.kill_node: 20,
            self.kill_log_server: 20,
            self.kill_machine: 20,
            self.kill_all_machines: 12,
            self.pause_node: 2,
            self.pause_log_server: 2,
            self.cut_both_ways: 2,
            self.cut_one_way: 2,
            self.cut_one_link: 1,
            self.delay_packets: 1,
            self.slow_down_disk: 1,
            self.fill_disk: 1,
            self.damage_block: 2,
            self.set_clock_ahead: 1,
            self.set_clock_behind: 1,
        }

    def _last(self, seconds):
        time.sleep(self._random.uniform(seconds / 4, seconds))

    def _kill(self, node_ids, *, with_log_servers):
        self.kills += self._cluster.switch_off(node_ids, with_log_servers=with_log_servers)

    def _restart(self, node_ids, *, with_log_servers):
        self._kill(node_ids, with_log_servers=with_log_servers)
        self._last(_SHORT_SECONDS)
        self._cluster.switch_on(node_ids)

    # Processes --------------------------------------------------------------------------------------------------------

    def kill_node(self, node_id):
        self._restart([node_id], with_log_servers=False)

    def kill_log_server(self, node_id):
        for server in find_log_servers(self._cluster.nodes[node_id]):
            server.kill()
            self.kills += 1

    def kill_machine(self, node_id):
        self._restart([node_id], with_log_servers=True)

    def kill_all_machines(self, _):
        self._restart(list(self._cluster.nodes), with_log_servers=True)

    def grow(self, _):
        """Add three partitions, with kills while their logs are created and while they are added."""
        cluster = self._cluster
        cluster.wait_until_healthy()
        before = cluster.partitions
        cluster.raise_partitions(before + 3)
        for node_id in NODES:
            self.kill_machine(node_id)
            self._last(_SHORT_SECONDS)
        cluster.wait_until(lambda: cluster.nodes[0].status()["open_partitions"] > before)
        self.kill_all_machines(None)
        cluster.wait_until_grown()
        self._workload.wait_for_progress()

    def pause_node(self, node_id):
        self._pause([psutil.Process(self._cluster.nodes[node_id].process.pid)])

    def pause_log_server(self, node_id):
        self._pause(find_log_servers(self._cluster.nodes[node_id]))

    def _pause(self, processes):
        with ExitStack() as stack:
            for process in processes:
                process.suspend()
                stack.callback(process.resume)
            self._last(_LONG_SECONDS)

    # The network ------------------------------------------------------------------------------------------------------

    def cut_both_ways(self, node_id):
        nodes = self._cluster.nodes
        self._cut([pair for other in nodes for pair in ((node_id, other), (other, node_id))], needs_progress=True)

    def cut_one_way(self, node_id):
        step = self._random.choice((1, -1))
        self._cut([(node_id, other)[::step] for other in self._cluster.nodes], needs_progress=True)

    def cut_one_link(self, node_id):
        other = (node_id + 1) % len(self._cluster.nodes)
        self._cut([(node_id, other), (other, node_id)], needs_progress=False)

    def _cut(self, directions, *, needs_progress):
        with self._cluster.router.dropping(directions):
            self._last(_LONG_SECONDS)
            if needs_progress:
                self._workload.wait_for_progress()

    def delay_packets(self, _):
        with self._cluster.router.delaying(0.1):
            self._last(_LONG_SECONDS)
            self._workload.wait_for_progress()

    # Disks ------------------------------------------------------------------------------------------------------------

    def slow_down_disk(self, node_id):
        """Let each sync of the node's log server take half a second."""
        self._cluster.wait_until_healthy()
        calls = "fsync,fdatasync"
        command = ["strace", "-f", "-qq", "-o", os.devnull, f"--trace={calls}", f"--inject={calls}:delay_exit=500ms"]
        with subprocess.Popen([*command, "-p", str(self._cluster.nodes[node_id].log_server().pid)]) as tracer:
            try:
                self._last(_LONG_SECONDS)
                self._workload.wait_for_progress()
                assert tracer.poll() is None
            finally:
                tracer.terminate()

    def fill_disk(self, node_id):
        self._cluster.wait_until_healthy()
        filler = self._cluster.disk(node_id) / "filler"
        with filler.open("wb", buffering=0) as file:
            # The log server goes on writing, so the free space is not known exactly.
            for size in (2**24, 2**18, _BLOCK_BYTES):
                with suppress(OSError):
                    while True:
                        os.posix_fallocate(file.fileno(), filler.stat().st_size, size)
        self._last(_LONG_SECONDS)
        self._workload.wait_for_progress()
        filler.unlink()
        self._cluster.wait_until_healthy()

    def damage_block(self, node_id):
        """Overwrite a block of a machine that is off, anywhere in its logs, snapshots or page files."""
        self._cluster.wait_until_healthy()
        self._kill([node_id], with_log_servers=True)
        folder = self._cluster.nodes[node_id].folder
        files = sorted(it for it in folder.rglob("*") if it.is_file() and it.stat().st_size > _BLOCK_BYTES)
        files = [it for it in files if not it.name.startswith("server.")]
        (path,) = self._random.choices(files, [it.stat().st_size for it in files])
        print(f"         in {path.relative_to(folder)}")
        with path.open("r+b") as file:
            file.seek(self._random.randrange(path.stat().st_size // _BLOCK_BYTES) * _BLOCK_BYTES)
            file.write(self._random.randbytes(_BLOCK_BYTES))
        self._cluster.switch_on([node_id])
        self._mend(node_id)

    def _mend(self, node_id):
        """Wait for a node with damaged data. If it does not recover, give it an empty one, as the manual says."""
        node, deadline = self._cluster.nodes[node_id], time.monotonic() + 60
        time.sleep(_SHORT_SECONDS)
        while node.process.poll() is None and time.monotonic() < deadline:
            with suppress(OSError):
                if node.status()["state"] == "serving":
                    break
            time.sleep(0.2)
        else:
            print(f"         node {node_id} gets an empty disk")
            if node.process.poll() is None:
                self._kill([node_id], with_log_servers=True)
            shutil.rmtree(node.folder)
            self._cluster.switch_on([node_id])
        self._cluster.wait_until_healthy()

    # Clocks -----------------------------------------------------------------------------------------------------------

    def set_clock_ahead(self, node_id):
        self._set_clock(node_id, _HOUR_SECONDS)

    def set_clock_behind(self, node_id):
        self._set_clock(node_id, -_HOUR_SECONDS)

    def _set_clock(self, node_id, seconds):
        """The clock jumps while the node leads, and is still wrong when it starts and takes over again."""
        self._cluster.wait_until_healthy()
        self._workload.wait_for_progress()
        self._cluster.set_clock(node_id, seconds)
        self._last(_SHORT_SECONDS)
        self.kill_node(node_id)
        self._cluster.wait_until_healthy()
        self._workload.wait_for_progress()
        self._cluster.set_clock(node_id, 0)


class ViewFaults(Faults):
    """Also breaks the views. `outages` has the beginning and the end of each time when a node was lost."""

    def __init__(self, cluster, workload, random, view_workload):
        super().__init__(cluster, workload, random)
        self.outages = []
        self._view_workload = view_workload
        self.weights |= {self.kill_view: 6, self.kill_active_view: 6, self.pause_active_view: 2, self.lose_folder: 2}
        self.weights[self.nearly_fill_disk] = 1

    def _find_views(self, node_ids):
        return [view for node_id in node_ids if (view := find_view(self._cluster.nodes[node_id]))]

    def _find_active(self, asked_id):
        node = self._cluster.nodes[asked_id]
        return self._cluster.wait_until(lambda: {node.status().get("view_node")} - {None}).pop()

    def kill_view(self, node_id):
        for view in self._find_views([node_id]):
            with suppress(psutil.NoSuchProcess):
                view.kill()
                self.kills += 1

    def kill_active_view(self, node_id):
        self.kill_view(self._find_active(node_id))

    def pause_active_view(self, node_id):
        # A node kills a view that stays silent.
        with suppress(psutil.NoSuchProcess):
            self._pause(self._find_views([self._find_active(node_id)]))

    def fill_disk(self, node_id):
        """This costs a view its history, which survives only if the others have theirs."""
        self._wait_for_recovery()
        super().fill_disk(node_id)

    def damage_block(self, node_id):
        """The damage has ended only when the node has found it."""
        self._wait_for_recovery()
        super().damage_block(node_id)
        node = self._cluster.nodes[node_id]
        self._cluster.wait_until(lambda: "view_scrubbed" in node.errors.rpartition(" listening ")[2])
        time.sleep(_SHORT_SECONDS)
        self._wait_for_recovery()

    def nearly_fill_disk(self, node_id):
        """The active view goes on, with so little room that a single node would delete its history."""
        self._wait_for_recovery()
        disk = self._cluster.disk(self._find_active(node_id))
        spare_bytes = shutil.disk_usage(disk).free - self._cluster.RESERVE_BYTES
        with (disk / "filler").open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, max(spare_bytes - _LITTLE_ROOM_BYTES, 1))
        time.sleep(_LONG_SECONDS)
        (disk / "filler").unlink()

    def lose_folder(self, node_id):
        """The other two nodes must do all of the view's work before this one returns."""
        self._wait_for_recovery()
        self._workload.wait_until(self._view_workload.expect_progress())
        began = time.monotonic()
        self._wipe([node_id])
        self._workload.wait_until(self._view_workload.expect_progress())
        self.outages.append((began, time.monotonic()))
        self._cluster.switch_on([node_id])
        self._wait_for_recovery()

    def restore_onto_empty_disks(self, backup):
        self._cluster.restore_at_next_start(backup)
        self._wipe(NODES)
        self._cluster.switch_on(NODES)
        self._wait_for_recovery()

    def _wipe(self, node_ids):
        views = self._find_views(node_ids)
        self._kill(node_ids, with_log_servers=True)
        # In a pod the node is only frozen, and its view would go on writing.
        for view in views:
            with suppress(psutil.NoSuchProcess):
                view.kill()
        self._cluster.wait_until(lambda: all(map(has_ended, views)))
        for node_id in node_ids:
            shutil.rmtree(self._cluster.nodes[node_id].folder)

    def _wait_for_recovery(self):
        self._cluster.wait_until_healthy()
        self._cluster.wait_for_views()
