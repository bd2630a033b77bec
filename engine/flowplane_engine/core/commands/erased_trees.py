"""Keeps the jobs of erased instances from workers, between a restore and the view's cancellation of those instances.

Only a leader's decisions depend on the marks, so nodes need not agree on them.
"""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import IncidentReason, Step
from flowplane_engine.core.state.listings import list_roots

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.tables.instances import Job

_ERASED: Final = (
    "This instance was erased, and older data has brought it back. The history cancels and erases it again as soon as "
    "it is up to date. Resolve this incident only if workers may get the instance's data."
)


def list_root_keys(state: State) -> Iterator[int]:
    """Return the keys of all running trees, also of those that are paged out."""
    pages = state.pages
    on_disk = (key for (process_id,) in pages.count("trees") for _, key, _ in pages.list_entries("trees", process_id))
    return chain((root.key for root in list_roots(state)), on_disk)


def mark_erased(state: State, is_erased: Callable[[int], bool]) -> None:
    """Mark trees by their keys, in a state that is about to be saved as the beginning of new logs."""
    state.erased_roots.update(filter(is_erased, list_root_keys(state)))


def stop_erased(tokens: Tokens, jobs: list[Job]) -> list[Job]:
    """Stop the marked trees of these jobs, and return the other jobs.

    Cancelling is left to the view, which also compares an instance's start, and first deletes its messages.
    """
    others = []
    for job in jobs:
        root = job.owner.root
        if root.key in tokens.state.erased_roots:
            tokens.raise_incident(root, IncidentReason.LIMIT, _ERASED, Step.CONTINUE, root.key)
        else:
            others.append(job)
    return others
