"""Starts instances with idempotency keys, and fills a stopped node with the keys of a busy day."""

from random import Random

from flowplane_engine.core.tables.start_keys import FirstStart, make_fingerprint
from flowplane_engine.storage.folder import DataFolder
from flowplane_engine.storage.layout import Layout
from flowplane_engine.storage.paging import Paging
from pyzeebe.proto import gateway_pb2 as pb

_HOUR_MS = 3_600_000
_NAMED_KEYS = 200
# How a node describes the request of `start_all`.
_REQUEST = (("process", 0), ({}, "", []), [], ())


def start_all(client, keys, node_id=None):
    """Return the instance of each key."""
    request = pb.CreateProcessInstanceRequest(bpmnProcessId="process")
    return {
        key: client.call("CreateProcessInstance", request, node_id, [("idempotency-key", key)]).processInstanceKey
        for key in keys
    }


def name_keys(prefix, count=40):
    return [f"{prefix}-{number}" for number in range(count)]


def hours_later(hours):
    """Return a node's program whose clock is ahead."""
    change = f"import time; read = time.time_ns; time.time_ns = lambda: read() + {hours * 3600} * 10**9"
    return "-c", f"{change}\nfrom flowplane_engine.__main__ import main; main()"


def add_keys(node, count):
    """Put keys into a stopped node's snapshot, the first half of them 12 hours old. Return the instances of a sample.

    This uses the node's own table and paging, but skips the requests and the instances, which would take an hour.
    """
    snapshots = DataFolder(node.folder, Layout(1)).snapshots_of(1)
    paging = Paging(snapshots, 1, Layout(1), 192 * 2**20)
    replay = paging.start_replay()
    state = replay.engine.state
    process_key = state.latest["process"].key
    random = Random(1)
    sample = {}
    for number in range(count):
        fingerprint = random.randbytes(24)
        if number % (count // _NAMED_KEYS) == 0:
            sample[f"added-{number}"] = number + 1
            fingerprint = make_fingerprint(f"added-{number}", _REQUEST)
            paging.free_memory(2**30)
        age = 12 * _HOUR_MS if number < count // 2 else 0
        state.start_keys.add(fingerprint, FirstStart(number + 1, process_key), state.now - age)
    snapshots.save(replay.position, replay.engine.list_tables)
    paging.start_from(None)
    paging.close()
    return sample
