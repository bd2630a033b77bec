"""Several cells go back to any time together, and say when their archive falls behind."""

import json
from datetime import UTC, datetime

import pytest
from tests.core.partitions import key_at
from tests.node.backup.cells.restores import RECEIVE, assert_instances, create_everywhere, restart_all
from tests.node.backup.store import PATIENT_AT_STOP, find_point, finish, note_time, with_limit
from tests.node.cells.cells import Cells
from tests.node.process import has_unhandled_failure
from tests.view.client import ViewClient

pytestmark = pytest.mark.faults

AN_HOUR_BEHIND = """
from flowplane_engine.support import clock
read_wall_ms = clock.read_wall_ms
clock.read_wall_ms = lambda: read_wall_ms() - 3_600_000
from flowplane_engine.__main__ import main
main()
"""


def read_failure(node):
    return node.status()["archive_failure"]


def read_payments(cluster, instances):
    jobs = cluster.wait_for_jobs("pay", instances)
    return [json.loads(jobs[key].variables)["payment"] for key in instances]


def test_an_outage_is_reported_and_covered_afterwards_with_its_message_in_flight(tmp_path, prefix):
    order = key_at(1, 2)
    with Cells(tmp_path, *prefix.options, "--archive-interval", "5") as cluster:
        first, second = cluster.nodes.values()
        cluster.deploy(RECEIVE)
        waiting = cluster.create_on(2, {"order": order})
        began = note_time()
        cluster.wait_until(lambda: find_point(prefix, began))
        cluster.kill_cell(2)
        cluster.publish("paid", order, {"payment": "in flight"}, message_id="1")
        moment = note_time()
        cluster.wait_until(lambda: read_failure(first) == "cell_unavailable")
        assert first.status()["unarchived_records"] > 0
        with ViewClient(first.port) as client:
            assert client.request("GET", "archive").json()["archived_ends"] is None
            assert find_point(prefix, moment) is None
            cluster.start_cell(2)
            assert read_payments(cluster, [waiting]) == ["in flight"]
            ends = cluster.wait_until(lambda: client.request("GET", "archive").json()["archived_ends"])
        assert ends in [[it["position"], it["further_partitions"][0]["position"]] for it in prefix.points()]
        cluster.wait_until(lambda: not read_failure(first))
        cluster.kill_cell(1)
        cluster.wait_until(lambda: read_failure(second) == "cell_unavailable")

        restart_all(cluster, *prefix.restoring_time(moment))

        further = cluster.create_on(2, {"order": order})
        cluster.publish("paid", order, {"payment": "next"}, message_id="2")
        assert read_payments(cluster, [waiting, further]) == ["in flight", "next"]
        assert not has_unhandled_failure(cluster.errors())


def test_a_receiver_whose_clock_is_behind_goes_back_to_before_a_message_that_was_not_sent_yet(tmp_path, prefix):
    order = key_at(1, 2)
    with Cells(tmp_path, *prefix.options, "--archive-interval", "5") as cluster:
        cluster.nodes[1].kill()
        cluster.start(1, program=("-c", AN_HOUR_BEHIND))
        cluster.deploy(RECEIVE)
        cluster.wait_until(prefix.points)
        waiting = cluster.create_on(2, {"order": order})
        moment = note_time()
        cluster.publish("paid", order, {"payment": "undone"}, message_id="1")
        assert read_payments(cluster, [waiting]) == ["undone"]
        later = note_time()
        # A backup as the control plane pins it, from a restore point that surely has the message.
        point = cluster.wait_until(lambda: find_point(prefix, later))
        prefix.write_manifest(1, point | {"until": int(moment.timestamp() * 1000)})

        restart_all(cluster, *prefix.restoring(1))

        cluster.publish("paid", order, {"payment": "again"}, message_id="1")
        assert read_payments(cluster, [waiting]) == ["again"]


def test_a_change_in_a_further_cell_is_archived_and_no_time_is_lost_between_two_chains(tmp_path, prefix):
    program = with_limit("flowplane_engine.node.backup.writer", "MAX_CHAIN_SEGMENTS", 1)
    with Cells(tmp_path, *prefix.options, "--archive-interval", "5", program=program) as cluster:
        cluster.deploy()
        deployed = note_time()
        cluster.wait_until(lambda: find_point(prefix, deployed))
        created = {cluster.create_on(2)}
        moment = note_time()
        cluster.create_on(2)
        cluster.wait_until(lambda: prefix.points()[-1]["archive"]["since"] > moment.timestamp() * 1000)

    with Cells(tmp_path / "copy", *prefix.restoring_time(moment)) as copy:
        assert_instances(copy, created)


def test_a_growth_waits_for_a_restore_point_and_only_the_time_of_the_addition_is_refused(tmp_path, store, prefix):
    with Cells(tmp_path, *prefix.options, "--archive-interval", "3600", cells=1, partitions=2) as cluster:
        cluster.deploy()
        cluster.set_cells(2)
        cluster.nodes[0].stop()
        restarted = note_time()
        cluster.start(0)
        cluster.wait_until(lambda: find_point(prefix, restarted))
        created = create_everywhere(cluster)
        moment = note_time()
        with store.frozen():
            cluster.start(1)
            first = cluster.nodes[0]
            cluster.wait_until(lambda: first.status()["growth_obstacle"] or first.status()["open_partitions"] > 2)
            assert first.status()["open_partitions"] == 2
        cluster.wait_until_grown()
        after = cluster.wait_until(lambda: next((it for it in prefix.points() if "cells" in it), None))
        in_gap = datetime.fromtimestamp((after["archive"]["since"] - 1) / 1000, UTC)

        for node in cluster.nodes.values():
            assert finish(node, f"/restore?epoch=1&from={prefix.name}@{in_gap:%FT%T.%fZ}") == "time_not_archived"
        restart_all(cluster, *prefix.restoring_time(moment))

        cluster.wait_until_grown()
        assert_instances(cluster, created)


def test_cells_that_stop_together_archive_the_rest(tmp_path, prefix):
    with Cells(tmp_path, *prefix.options, "--archive-interval", "3600", cells=3, program=PATIENT_AT_STOP) as cluster:
        cluster.wait_until(prefix.points)
        cluster.deploy()
        created = create_everywhere(cluster)

        restart_all(cluster, *prefix.restoring_time(note_time()))

        assert_instances(cluster, created)
