"""How a repair is divided among cells.

The first cell gives a repair its id, and stores all of it at once. Each other cell then gets the *share* with its own
instances, and runs that as a repair with the same id. The first cell keeps the counts that each has last reported.
"""

from __future__ import annotations

from typing import Final, NamedTuple

import msgspec

from flowplane_engine.view.actions.repairs.actions import StoredAction

# `work` is a `RepairShare` until its cell has confirmed it. `wanted` is running, suspended or stopped, and
# `revision` counts its changes. The share's own cell has a row without counts, for the revision that it follows.
SHARE_TABLE: Final = """
CREATE TABLE IF NOT EXISTS repair_shares (repair INT, cell INT, work BLOB, wanted TEXT, unfinished INT,
    suspended INT DEFAULT 0, succeeded INT DEFAULT 0, failed INT DEFAULT 0, skipped INT DEFAULT 0,
    stopped INT DEFAULT 0, changed_at INT, revision INT DEFAULT 0, PRIMARY KEY (repair, cell));
"""
UNFINISHED: Final = "'pending', 'suspended', 'sent', 'waiting'"
STOPPED: Final = "The batch operation was stopped."
# The items that each count of a share stands for.
COUNTED_ITEMS: Final = {
    "unfinished": f"state IN ({UNFINISHED})",
    "suspended": "state = 'suspended'",
    "succeeded": "state = 'succeeded'",
    "failed": "state = 'failed'",
    "skipped": "state = 'skipped'",
    "stopped": f"state = 'skipped' AND message = '{STOPPED}'",
}
# The number of a repair's items in all cells, for a row of `repairs`.
ITEM_COUNT: Final = """((SELECT count(*) FROM repair_items WHERE repair = id)
    + (SELECT coalesce(sum(unfinished + succeeded + failed + skipped), 0) FROM repair_shares WHERE repair = id))"""


class RepairShare(msgspec.Struct):
    """What a repair does in one cell. A retry's action names the incidents of that cell."""

    action: StoredAction
    instances: list[int]


class RepairOrigin(NamedTuple):
    """Who has started a repair, and when."""

    requested_by: str
    actor_id: str | None
    created_at: int


def count_items(kind: str) -> str:
    """Return the SQL that counts one kind of `COUNTED_ITEMS` in all cells, for a row of `repairs`."""
    return f"""((SELECT count(*) FROM repair_items WHERE {COUNTED_ITEMS[kind]} AND repair = id)
        + (SELECT coalesce(sum({kind}), 0) FROM repair_shares WHERE repair = id))"""


def has_items(kind: str) -> str:
    """Like `count_items`, but it only tests for any."""
    return f"""(EXISTS (SELECT 1 FROM repair_items WHERE {COUNTED_ITEMS[kind]} AND repair = id)
        OR EXISTS (SELECT 1 FROM repair_shares WHERE {kind} AND repair = id))"""
