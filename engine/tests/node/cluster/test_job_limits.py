"""Job limits and cluster variables hold on three nodes, also after the first partition's leader has died."""

import json

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from pyzeebe.proto import gateway_pb2 as pb
from tests.core.job_models import reading
from tests.node.cluster.nodes import Cluster
from tests.node.rest.client import result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.product


def test_polls_and_streams_keep_to_a_limit_through_a_failover(tmp_path):
    with Cluster(tmp_path) as cluster:
        victim = cluster.leaders()[1]
        survivor = cluster.nodes[(victim + 1) % 3]
        with ViewClient(survivor.port, retries=True) as client:
            client.post("cluster-variables/global", name="A", value=7)
            limit = {"type": "pay", "concurrent_jobs": 4, "jobs_per_second": 5}
            result_of(client.request("POST", "job-limits", json=limit))
        cluster.deploy(reading("=camunda.vars.env.A"))
        keys = [cluster.create() for _ in range(15)]
        assert len(set(map(partition_of_key, keys))) > 1
        jobs = []
        cluster.wait_until(lambda: jobs.extend(cluster.poll("pay", wait_ms=200)) or len(jobs) >= 4)

        cluster.kill_machine(victim)
        cluster.wait_until_healthy()

        keys.append(cluster.create())
        for node_id in cluster.running:
            jobs += cluster.poll("pay", wait_ms=1000, node_id=node_id)
        assert len(jobs) == 4
        request = pb.StreamActivatedJobsRequest(type="pay", worker="test", timeout=600_000)
        stream = survivor.gateway.StreamActivatedJobs(request, timeout=200)
        # Three jobs stay open, so all others pass through the one place that is left.
        while len(jobs) < len(keys):
            cluster.complete(jobs[-1])
            jobs.append(next(stream))
            assert cluster.poll("pay") == []
        stream.cancel()
        assert {json.loads(job.variables)["it"] for job in jobs} == {7}
        deadlines = sorted(job.deadline for job in jobs)
        assert min(last - first for first, last in zip(deadlines, deadlines[5:], strict=False)) >= 1000
