"""Unique business ids and the lists of job types hold in each cell after a restore."""

from contextlib import ExitStack
from http import HTTPStatus

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.node.backup.cells.restores import restart_all
from tests.node.backup.store import back_up
from tests.node.cells.cells import Cells
from tests.node.gateway.limited_workers import Site, Worker
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.rest.client import assert_refused, result_of
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults


def start_order(node, business_id):
    with ViewClient(node.port, retries=True) as client:
        return client.send("POST", "process-instances", processDefinitionId="process", businessId=business_id)


def start_orders(node, prefix):
    names = (f"{prefix}-{number}" for number in range(10))
    return {name: result_of(start_order(node, name))["processInstanceKey"] for name in names}


def test_only_the_business_ids_of_the_backup_are_taken(tmp_path, prefix):
    with Cells(tmp_path, *prefix.options) as cluster:
        first = cluster.nodes[0]
        cluster.deploy()
        with ViewClient(first.port) as client:
            result_of(client.request("PATCH", "settings", json={"unique_business_ids": True}))
        kept = start_orders(first, "kept")
        assert {partition_of_key(int(it)) for it in kept.values()} == {1, 2}
        assert back_up(first) == "done"
        cluster.grow(3)
        start_orders(first, "lost")

        restart_all(cluster, *prefix.restoring(1))
        cluster.wait_until_grown()

        running = kept | start_orders(cluster.nodes[2], "lost")
        for node in cluster.nodes.values():
            for business_id, key in running.items():
                assert_refused(start_order(node, business_id), 409, key)
        assert cluster.count_instances() == len(running)


def test_a_credential_gets_no_job_without_its_list(tmp_path, prefix):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    options = "--token-keys", str(issuer.path), "--audience", AUDIENCE
    with Cells(tmp_path, *options, *prefix.options) as cluster, ExitStack() as stack:
        first, second = cluster.nodes.values()
        sites = Site([second, first], issuer, stack), Site([first, second], issuer, stack)
        site = sites[1]
        job_type = site.deploy()
        while len({partition_of_key(int(site.owner.start(job_type))) for _ in range(4)}) < cluster.partitions:
            pass
        kept, narrowed = Worker(site, job_type), Worker(site, job_type, "other")
        assert back_up(first) == "done"
        later = Worker(site, job_type)
        revision = narrowed.limit("other")

        restart_all(cluster, *options, *prefix.restoring(1))
        # Flowplane knows the latest revision of each list, and revokes the earlier ones.
        site.revoke_lists(narrowed.client_id, revision)

        for worker in later, narrowed:
            for worker.site in sites:
                assert_refused(worker.poll(job_type), HTTPStatus.FORBIDDEN, "no such list")
        partitions = set()
        while jobs := result_of(kept.poll(job_type))["jobs"]:
            partitions.add(partition_of_key(int(jobs[0]["jobKey"])))
        assert partitions == {1, 2}
        later.limit(job_type)
        site.owner.start(job_type)
        assert result_of(later.poll(job_type, wait_ms=30_000))["jobs"]
