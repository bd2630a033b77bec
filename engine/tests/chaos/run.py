"""Runs clients against a cluster under faults, and checks their history. It runs in the namespaces of a test."""

import argparse
import dataclasses
import json
import random
import sys
import time
from collections import Counter
from pathlib import Path

from tests.chaos.faults import Faults
from tests.chaos.history import Outcome, find_violations
from tests.chaos.machines import NODES, Machines
from tests.chaos.pods import Pods
from tests.chaos.workload import Workload


def choose_faults(faults, arguments, chance):
    """Yield the faults that are named, and then random ones until enough processes were killed."""
    yield from faults.weights if arguments.faults == ["all"] else (getattr(faults, name) for name in arguments.faults)
    while faults.kills < arguments.kills:
        yield from chance.choices(list(faults.weights), list(faults.weights.values()))


def break_cluster(cluster, workload, arguments):
    chance = random.Random(arguments.seed)
    faults, counts = Faults(cluster, workload, chance), Counter()
    workload.wait_for_progress()
    for fault in choose_faults(faults, arguments, chance):
        node_id = chance.choice(NODES)
        print(f"{workload.now:7.1f}  {fault.__name__} {node_id}")
        fault(node_id)
        counts[fault.__name__] += 1
        # Most faults strike while the cluster is still recovering from the previous one.
        if chance.random() < 0.3:
            cluster.wait_until_healthy()
            workload.wait_for_progress()
        else:
            time.sleep(chance.uniform(0.5, 3))
        assert cluster.running.keys() == set(NODES), f"A node has exited. {cluster.errors()}"
    cluster.wait_until_healthy()
    workload.wait_for_progress()
    print(f"{faults.kills} processes killed; {dict(counts)}")


def has_current_view(node):
    status = node.status()
    return (status["view"], status["unviewed_records"]) == ("current", 0)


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
    parser.add_argument("--pods", type=json.loads, help="a cluster on the testbed: the arguments of `Pods`, as JSON")
    arguments = parser.parse_args()
    with Pods(**arguments.pods) if arguments.pods else Machines(arguments.folder) as cluster:
        workload = Workload(cluster, arguments.seed)
        try:
            with workload.running():
                break_cluster(cluster, workload, arguments)
            orders = workload.finish()
            cluster.wait_until_equal()
            cluster.wait_until(lambda: has_current_view(cluster.nodes[0]))
            counts = [node.instances_started() for node in cluster.nodes.values()]
        finally:
            keep_evidence(cluster, workload.history, arguments.folder)
    violations = find_violations(workload.history, orders, counts)
    outcomes = Counter(it.outcome for it in workload.history.operations)
    print(*violations[:100], sep="\n")
    print(
        f"{outcomes[Outcome.DONE]} commands acknowledged, {outcomes[Outcome.UNKNOWN]} unknown, {len(orders)} instances"
    )
    print(f"violations: {len(violations)}")
    return bool(violations)


if __name__ == "__main__":
    sys.exit(main())
