"""Reports the nodes that are down, and the job limits whose shares they keep."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.view.stalls.stall import CountWords, Reason, Stall, count_of

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import Progress, StarvedJobs


def find_missing_nodes(progress: Progress) -> list[Stall]:
    """Return a stall for each."""
    explanation = "The node sends no heartbeats. The other nodes do its work while they are a majority."
    advice = "Check the cluster's conditions. If the node does not come back by itself, ask an operator."
    missing = {progress.cells.first_node + node_id: since for node_id, since in progress.missing_nodes.items()}
    nodes = [
        Stall(Reason.NODE_DOWN, f"Node {node_id} is down", explanation, advice, 0, since, str(node_id))
        for node_id, since in sorted(missing.items())
    ]
    return [*nodes, *(_describe_starved(job_type, jobs) for job_type, jobs in sorted(progress.starved.items()))]


def _describe_starved(job_type: str, jobs: StarvedJobs) -> Stall:
    explanation = (
        f"No share of the limit is left for {count_of(jobs.count, 'ready job')}. "
        "A cell that is down keeps its share, because its workers may still be busy."
    )
    advice = (
        "Bring the cell back. While cell 1 runs, you can also raise or remove the limit. "
        "With a limit of at least the number of partitions, every cell keeps a share."
    )
    return Stall(
        Reason.NODE_DOWN,
        f"The job limit of “{job_type}” waits for a cell",
        explanation,
        advice,
        jobs.count,
        jobs.since,
        f"job limit {job_type}",
        count_words=CountWords.of("ready job"),
    )
