"""Runs clients against a cluster under faults, and checks their history. It runs in the namespaces of a test."""

import argparse
import dataclasses
import json
import random
import sys
import time
from collections import Counter
from pathlib import Path

from tests.chaos.cell_faults import CellFaults
from tests.chaos.faults import Faults, ViewFaults
from tests.chaos.history import Outcome, find_violations
from tests.chaos.machines import NODES, Machines
from tests.chaos.pods import Pods
from tests.chaos.view_history import compare_restored, describe_pause, find_view_violations
from tests.chaos.view_workload import ViewWorkload
from tests.chaos.workload import Workload
from tests.node.backup.store import back_up


def choose_faults(faults, arguments, chance):
    """Yield the faults that are named, and then random ones until enough processes were killed."""
    yield from faults.weights if arguments.faults == ["all"] else (getattr(faults, name) for name in arguments.faults)
    while faults.kills < arguments.kills:
        yield from chance.choices(list(faults.weights), list(faults.weights.values()))


def break_cluster(cluster, workload, faults, arguments, chance):
    counts = Counter()
    workload.wait_for_progress()
    for fault in choose_faults(faults, arguments, chance):
        node_id = chance.choice(list(cluster.nodes))
        print(f"{workload.now:7.1f}  {fault.__name__} {node_id}")
        fault(node_id)
        counts[fault.__name__] += 1
        # Most faults strike while the cluster is still recovering from the previous one.
        if chance.random() < 0.3:
            cluster.wait_until_healthy()
            workload.wait_for_progress()
        else:
            time.sleep(chance.uniform(0.5, 3))
        assert cluster.running.keys() == cluster.nodes.keys(), f"A node has exited. {cluster.errors()}"
    cluster.wait_until_healthy()
    workload.wait_for_progress()
    print(f"{faults.kills} processes killed; {dict(counts)}")


def check_orders(cluster, workload, other_instances=0):
    orders = workload.finish(other_instances)
    cluster.wait_until_equal()
    cluster.wait_for_views(is_idle=True)
    counts = [count - other_instances for count in cluster.list_instance_counts()]
    outcomes = Counter(it.outcome for it in workload.history.operations)
    print(
        f"{outcomes[Outcome.DONE]} commands acknowledged, {outcomes[Outcome.UNKNOWN]} unknown, {len(orders)} instances"
    )
    return find_violations(workload.history, orders, counts)


def take_backup(cluster, number):
    """An attempt fails if it finds a damaged block."""
    cluster.wait_until(lambda: back_up(cluster.nodes[0], number) == "done")


def check_engine(cluster, workload, arguments, chance):
    """Yield the violations."""
    kind = CellFaults if arguments.cells > 1 else Faults
    with workload.running():
        break_cluster(cluster, workload, kind(cluster, workload, chance), arguments, chance)
    yield from check_orders(cluster, workload)


def check_engine_and_view(cluster, workload, arguments, chance):
    """Yield the violations. After the faults each node loses its folder in turn, and then all do at once."""
    view = ViewWorkload(cluster, arguments.seed)
    faults = ViewFaults(cluster, workload, chance, view)
    with workload.running(view.clients):
        break_cluster(cluster, workload, faults, arguments, chance)
        for node_id in NODES:
            print(f"{workload.now:7.1f}  lose_folder {node_id}")
            faults.lose_folder(node_id)
        # The second backup can continue this one's chain, so the restore has to bring a checkpoint up to date.
        take_backup(cluster, 1)
        workload.wait_until(view.expect_progress())
    for what, times in view.answered_at.items():
        print(describe_pause(what, times, faults.outages))
    counts = {kind: len(set(names)) for kind, names in view.history.acknowledged.items()}
    print(f"acknowledged: {counts}, {sum(it.outcome is Outcome.DONE for it in view.history.changes)} settings changes")
    yield from check_orders(cluster, workload, view.finish())
    yield from find_view_violations(view.history, lists := view.read_lists())
    print(f"{workload.now:7.1f}  restore_onto_empty_disks")
    take_backup(cluster, 2)
    faults.restore_onto_empty_disks(2)
    yield from compare_restored(lists, view.read_lists())


def keep_evidence(cluster, history, folder):
    """The disks and the nodes' output end with the run."""
    (folder / "history.jsonl").write_text(
        "".join(f"{json.dumps(dataclasses.asdict(it))}\n" for it in history.operations)
    )
    for node_id, node in cluster.nodes.items():
        (folder / f"node-{node_id}.log").write_text(node.errors)
        for file in node.folder.rglob("server.log"):
            (folder / f"log-server-{node_id}.log").write_bytes(file.read_bytes())


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", type=Path)
    parser.add_argument("faults", nargs="*", help='these come first; "all" means each kind once')
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--kills", type=int, default=0)
    parser.add_argument("--cells", type=int, default=1)
    parser.add_argument("--pause", type=float, default=0.1, help="the seconds between each client's calls")
    parser.add_argument("--pods", type=json.loads, help="a cluster on the testbed: the arguments of `Pods`, as JSON")
    parser.add_argument("--view", action="store_true", help="also check events, settings, deliveries and a restore")
    arguments = parser.parse_args()
    folder, violations = arguments.folder, []
    check = check_engine_and_view if arguments.view else check_engine
    if arguments.pods:
        cluster = Pods(folder, **arguments.pods)
    else:
        cluster = Machines(folder, checks_view=arguments.view, cells=arguments.cells)
    with cluster:
        workload = Workload(cluster, arguments.seed, arguments.pause)
        try:
            violations.extend(check(cluster, workload, arguments, random.Random(arguments.seed)))
        finally:
            print(*violations[:100], sep="\n")
            (folder / "violations.txt").write_text("\n".join(violations))
            keep_evidence(cluster, workload.history, folder)
    print(f"violations: {len(violations)}")
    return bool(violations)


if __name__ == "__main__":
    sys.exit(main())
