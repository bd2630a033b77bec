"""Joins the parts of all cells into the manifest of a backup or restore point."""

from __future__ import annotations

from itertools import groupby

from msgspec import structs

from flowplane_engine.node.backup.contents import BACKUP_FORMAT, MAX_COUNTS, Chain, Counts, Manifest
from flowplane_engine.storage.versions import Origin


def begin_index(parts: list[Manifest]) -> Chain:
    """Return the empty chain of the request index, for the first parts of a chain."""
    chains = [part.archive for part in parts if part.archive]
    first_ends = [end for chain in chains for end in chain.first_ends]
    return Chain(f"{chains[0].name}/index", chains[0].since, 0, first_ends)


def join_parts(parts: list[Manifest], index: Chain, message_partitions: int) -> Manifest:
    """Return a manifest whose own members describe the whole cluster, as they do with one cell."""
    contents = {partition: content for part in parts for partition, content in part.partitions.items()}
    manifest = Manifest.begin(index, contents)
    manifest.format = BACKUP_FORMAT
    manifest.taken_at = parts[0].taken_at
    manifest.message_partitions = message_partitions
    manifest.keeps_connector_jobs = parts[0].keeps_connector_jobs
    manifest.keeps_agent_jobs = parts[0].keeps_agent_jobs
    manifest.counts = _add_counts(parts)[-MAX_COUNTS:]
    for part in parts:
        # During an upgrade, only the latest release can read all parts.
        if Origin(release=manifest.release).is_before(part.release):
            manifest.release = part.release
        # The next manifest needs only each cell's latest count.
        latest = sorted(part.counts, key=lambda counts: counts.at)[-1:]
        manifest.cells.append(structs.replace(part, counts=latest))
    return manifest


def _add_counts(parts: list[Manifest]) -> list[Counts]:
    """A cell counts only after a change, so each of its counts holds until its next one."""
    changes = [(cell, counts) for cell, part in enumerate(parts) for counts in part.counts]
    changes.sort(key=lambda change: change[1].at)
    latest: dict[int, Counts] = {}
    sums = []
    for at, changed in groupby(changes, lambda change: change[1].at):
        latest.update(changed)
        if len(latest) == len(parts):
            total = Counts(*map(sum, zip(*map(structs.astuple, latest.values()), strict=True)))
            # Every cell has a copy of the processes.
            sums.append(structs.replace(total, at=at, processes=latest[0].processes))
    return sums
