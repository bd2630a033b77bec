"""A backup covers all partitions, and moves them between a cluster and a single node."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest
from flowplane_engine.core.partitioning import partition_of_key
from tests.node.backup.store import PATIENT_AT_STOP, back_up, find_point, note_time
from tests.node.cluster.load import Load
from tests.node.cluster.nodes import Cluster
from tests.node.process import NodeProcess

pytestmark = pytest.mark.faults


@pytest.mark.chaos
@pytest.mark.timeout(900)
def test_a_cluster_is_backed_up_under_load_and_restored_in_place_and_on_a_single_node(tmp_path, prefix):
    with Cluster(tmp_path, *prefix.options) as cluster:
        with (load := Load(cluster)).running():
            load.advance(20)
            acknowledged = dict(load.created)
            assert back_up(cluster.nodes[0]) == "done"
            load.advance()
        later = cluster.create({"order": "later"})
        assert [prefix.fetch(node, 1) for node in cluster.nodes.values()] == ["done"] * 3
        cluster.stop_all()
        cluster.options = prefix.restoring(1)
        cluster.start(0, 1, 2)

        with NodeProcess(tmp_path / "single", "--partitions", "3", *prefix.restoring(1)) as single:
            assert single.instances_started() == cluster.count_instances()

        # A node that is added later needs no backup.
        prefix.delete("1/1/manifest.json")
        cluster.start(3)
        load.created = acknowledged
        load.completions.clear()
        with load.running():
            load.advance(3)
        assert later not in load.check()


@pytest.mark.timeout(900)
def test_a_backup_never_has_a_clients_later_command_without_its_earlier_ones(tmp_path, prefix):
    with Cluster(tmp_path, *prefix.options) as cluster, ThreadPoolExecutor(1) as pool:
        cluster.deploy()
        cluster.create({"number": 0})
        numbers = count(1)
        backups = pool.submit(lambda: [back_up(cluster.nodes[0], number) for number in (1, 2)])
        while not backups.done():
            number = next(numbers)
            cluster.create({"number": number})
        assert backups.result() == ["done"] * 2

    for backup in (1, 2):
        with NodeProcess(tmp_path / f"copy-{backup}", "--partitions", "3", *prefix.restoring(backup)) as copy:
            restored = {json.loads(job.variables)["number"] for job in copy.take_jobs()}
        assert restored == set(range(len(restored))) != set()
    with NodeProcess(tmp_path / "other") as other:
        other.stop()
        other.options = prefix.restoring(1)
        status, line = other.fail_to_start()
        assert (status, "another number of partitions" in line) == (11, True)


@pytest.mark.timeout(900)
def test_a_cluster_goes_back_to_any_time_although_its_archiving_node_died(tmp_path, prefix):
    with Cluster(tmp_path, *prefix.options, "--archive-interval", "5", program=PATIENT_AT_STOP) as cluster:
        cluster.deploy()
        cluster.wait_until(prefix.points)
        created = [cluster.create() for _ in range(6)]
        archiving = cluster.wait_until_healthy()[1]
        cluster.kill_machine(archiving)
        killed_ms = note_time().timestamp() * 1000
        created += [cluster.create() for _ in range(6)]
        after_kill = note_time()
        later = [cluster.create() for _ in range(6)]
        cluster.wait_until(lambda: find_point(prefix, after_kill))
        cluster.start(archiving, program=PATIENT_AT_STOP)
        later.append(cluster.create())
        before_stop = note_time()
        cluster.stop_all()
        assert find_point(prefix, before_stop), cluster.errors()
        # No chain has begun since. There may be two from the start, if the leader moved while the first was written.
        assert max(point["archive"]["since"] for point in prefix.points()) < killed_ms

        with NodeProcess(tmp_path / "copy", "--partitions", "3", *prefix.restoring_time(before_stop)) as copy:
            assert copy.waiting_instances() >= {*created, *later}
        cluster.options = prefix.restoring_time(after_kill)
        cluster.start(0, 1, 2)
        # A call that was repeated because of the kill may have started a further instance.
        waiting = cluster.wait_for_jobs("pay", created).keys() | {it.processInstanceKey for it in cluster.poll("pay")}
        assert (waiting >= set(created), waiting & set(later)) == (True, set())

        # A node that is added later needs no backup.
        for segment in prefix.segments():
            prefix.delete(segment)
        cluster.start(3)


@pytest.mark.chaos
@pytest.mark.timeout(900)
def test_a_cluster_grows_by_a_rolling_restart_and_keeps_its_archive(tmp_path, prefix):
    def restart(node_id):
        (node := cluster.nodes[node_id]).stop()
        cluster.launch(node_id, "--require-data", "yes")
        cluster.wait_until(lambda: node.status()["state"] == "serving")
        load.advance(3)

    with Cluster(tmp_path, *prefix.options, "--archive-interval", "2") as cluster:
        original = cluster.layout
        with (load := Load(cluster)).running():
            cluster.raise_partitions(6)
            restart(0)
            assert (back_up(cluster.nodes[0], 1), back_up(cluster.nodes[1], 2)) == ("done", "done")
            cluster.layout = original
            restart(0)
            assert {len(it.status()["partitions"]) for it in cluster.nodes.values()} == {3}
            assert {it.status()["open_partitions"] for it in cluster.nodes.values()} == {3}

            cluster.raise_partitions(6)
            for node_id in range(3):
                restart(node_id)
            cluster.wait_until_grown()
            cluster.wait_until(lambda: len(set(map(partition_of_key, list(load.created.values())))) == 6)
        load.check()
        assert back_up(cluster.nodes[2], 3) == "done"
        assert prefix.manifest(3)["archive"]["chain"] == prefix.manifest(1)["archive"]["chain"]
        started = cluster.count_instances()

        # A node without data learns from the log what its settings do not say.
        grown, cluster.layout = cluster.layout, original
        cluster.launch(3)
        assert cluster.nodes[3].wait() == 14
        cluster.start(3)

        for timeline, (number, cluster.layout) in enumerate([(3, original), (2, grown)], 1):
            cluster.stop_all()
            cluster.options = prefix.restoring(number, timeline)
            cluster.start(0, 1, 2)
            cluster.wait_until_grown()
            assert (cluster.count_instances() == started) == (number == 3)
