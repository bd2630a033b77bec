"""Runs cells with views, and reaches a chosen cell."""

import json
from contextlib import contextmanager

from flowplane_engine.core.partitioning import partition_of_key
from tests.node.cells.cells import Cells
from tests.node.process import ONE_TASK, has_unhandled_failure
from tests.node.rest.client import result_of
from tests.view.connectors.parts import ConnectorClient
from tests.view.settings import OPTIONS

from tests.waiting import wait_until


class CellClient(ConnectorClient):
    """Each cell has one partition, so both have the same number."""

    def change(self, method, path, **body):
        return result_of(self.request(method, path, json=body or None))

    def start_in(self, cell, process_id="process", **variables):
        """Start an instance in a cell. Those that land elsewhere are cancelled."""
        while partition_of_key(int(key := self.start(process_id, **variables))) != cell:
            self.post(f"process-instances/{key}/cancellation")
        return key

    def start_in_each(self, process_id="process"):
        """Start instances until both cells have one, and return all keys."""
        keys = []
        while {partition_of_key(int(it)) for it in keys} != {1, 2}:
            keys.append(self.start(process_id))
        return keys

    def export_to(self, receiver, path):
        destination = {"url": receiver.url(path), "ca_certificate": receiver.certificate.read_text()}
        return self.change("POST", "exports", kind="events", destination=destination)

    def wait_for_state(self, path, state):
        def read():
            result = self.request("GET", path).json()
            return result.get("state") == state and result

        return wait_until(read, lambda: self.request("GET", path).text)


@contextmanager
def running_cells(folder, **shape):
    with Cells(folder, *OPTIONS, **shape) as cluster:
        cluster.deploy(ONE_TASK)
        cluster.wait_for_views()
        yield cluster
        errors = cluster.errors()
        assert not has_unhandled_failure(errors), errors
        assert "view_exited" not in errors, errors
        assert "view_question_failed" not in errors, errors


def restart_cell(cluster, cell):
    cluster.start_cell(cell)
    cluster.wait_for_views()


def read_stored(node, section):
    """Return the entries that a node has on its disk."""
    return [entry for file in node.folder.glob(f"{section}*.json") for entry in json.loads(file.read_text())]


def list_events(receiver, path):
    return [event for it in list(receiver.requests) if it.path == path for event in json.loads(it.body)]


def list_started(receiver, path):
    return [it["subject"] for it in list_events(receiver, path) if it["type"] == "flowplane.instance.started"]
