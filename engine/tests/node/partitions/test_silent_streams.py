"""A worker that keeps its stream open and answers nothing does not keep jobs from the others."""

import time
from contextlib import suppress

import grpc
import pytest
from pyzeebe.proto import gateway_pb2 as pb
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


@pytest.mark.parametrize("partitions", ["1", "2"])
def test_a_stream_whose_jobs_time_out_gets_only_trials_until_it_completes_one(tmp_path, partitions):
    with NodeProcess(tmp_path / "data", "--partitions", partitions) as node:
        node.deploy()
        instances = {node.create() for _ in range(20)}
        request = pb.StreamActivatedJobsRequest(type="pay", worker="hanging", timeout=2000)
        stream = node.gateway.StreamActivatedJobs(request, timeout=100)
        assert {next(stream).processInstanceKey for _ in instances} == instances

        trial = next(stream)
        # Each partition has locked its jobs at another moment, so the trial may come before the other's are free.
        freed = set()
        node.wait_until(lambda: freed.update(node.waiting_instances()) or len(freed) >= 15)

        # Trials alone would take minutes for these.
        node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=trial.key))
        later = {node.create() for _ in range(30)}
        while later:
            job = next(stream)
            later.discard(job.processInstanceKey)
            with suppress(grpc.RpcError):
                node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
        stream.cancel()


def test_a_slow_worker_keeps_getting_jobs_because_its_late_completions_count(node):
    node.deploy()
    stream = node.gateway.StreamActivatedJobs(
        pb.StreamActivatedJobsRequest(type="pay", worker="slow", timeout=300), timeout=60
    )
    # Trials alone would take minutes for these.
    for _ in range(15):
        key = node.create()
        job = next(it for it in stream if it.processInstanceKey == key)
        time.sleep(0.35)
        node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))
    stream.cancel()
    assert not node.take_jobs()
