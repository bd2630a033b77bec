import subprocess
import sys

import pytest
from opentelemetry.proto.trace.v1.trace_pb2 import Status

from tests.collector import attributes, collecting

# In a process of its own, because the tracer is global, and sends what it has when the process exits.
PROGRAM = """
import contextlib, sys
from common import tracing
tracing.send_to(sys.argv[1], percent=int(sys.argv[2]))
for _ in range(200):
    with contextlib.suppress(KeyError), tracing.traced("task"), tracing.traced("reconciliation"):
        raise KeyError("order-17")
"""


def trace(path="", percent=100):
    with collecting() as collector:
        subprocess.run([sys.executable, "-c", PROGRAM, collector.url + path, str(percent)], check=True)
    return collector


@pytest.mark.parametrize("path", ["", "/v1/traces"])
def test_a_span_has_the_type_of_an_error_but_not_its_message(path):
    collector = trace(path)

    span = collector.spans("reconciliation")[0]
    assert (span.status.code, attributes(span)) == (Status.STATUS_CODE_ERROR, {"error.type": "KeyError"})
    assert not any(b"order-17" in body for body in collector.bodies)


def test_sampling_keeps_whole_traces():
    collector = trace(percent=50)

    tasks = {span.span_id for span in collector.spans("task")}
    assert 0 < len(tasks) < 200
    assert {span.parent_span_id for span in collector.spans("reconciliation")} == tasks
