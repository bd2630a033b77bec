"""Repairs and their instances, as the official clients read batch operations."""

from __future__ import annotations

from typing import Final

from flowplane_engine.view.actions.repairs.shares import ITEM_COUNT, STOPPED, UNFINISHED, count_items, has_items
from flowplane_engine.view.queries.searches.operators import KEY, TIME
from flowplane_engine.view.queries.searches.resource import ResultMember, Searchable, choice, column, json_value, word

_TYPE: Final = choice(
    {
        "CANCEL_PROCESS_INSTANCE": "r.type = 'cancel'",
        "MIGRATE_PROCESS_INSTANCE": "r.type = 'migrate'",
        "MODIFY_PROCESS_INSTANCE": "r.type IN ('move', 'modify', 'move_timer')",
        "RESOLVE_INCIDENT": "r.type = 'retry'",
        "UPDATE_VARIABLE": "r.type = 'set_variables'",
        "DELETE_PROCESS_INSTANCE": "r.type = 'delete'",
        "DELETE_DECISION_INSTANCE": "r.type = 'delete_evaluation'",
        **dict.fromkeys(("ADD_VARIABLE", "DELETE_DECISION_DEFINITION", "DELETE_PROCESS_DEFINITION"), ""),
        "RESUME_PROCESS_INSTANCE": "r.type = 'resume'",
        "SUSPEND_PROCESS_INSTANCE": "r.type = 'suspend'",
        "UPDATE_JOB": "r.type = 'retry_now'",
    }
)
# A cell that has not confirmed a stop may still be changing instances.
_AWAITS_CELL: Final = "EXISTS (SELECT 1 FROM repair_shares WHERE repair = r.id AND unfinished AND NOT stopped)"
_STATE: Final = f"""CASE WHEN r.stopped_at AND NOT {_AWAITS_CELL} THEN 'CANCELED'
    WHEN {has_items("suspended")} THEN 'SUSPENDED'
    WHEN {has_items("unfinished")} THEN 'ACTIVE' ELSE 'COMPLETED' END"""
_CHANGED_AT: Final = """(SELECT max(changed_at) FROM (SELECT changed_at FROM repair_items WHERE repair = r.id
    UNION ALL SELECT changed_at FROM repair_shares WHERE repair = r.id))"""
_END: Final = f"""CASE {_STATE} WHEN 'COMPLETED' THEN coalesce({_CHANGED_AT}, r.created_at)
    WHEN 'CANCELED' THEN r.stopped_at END"""
_COMPLETED: Final = f"{count_items('succeeded')} + {count_items('skipped')} - {count_items('stopped')}"
_WAS_STOPPED: Final = f"message IS '{STOPPED}'"

BATCHES: Final = Searchable(
    "batch operation",
    ("repairs r",),
    ("r.id",),
    {
        # Clients take any text for this key.
        "batchOperationKey": column("r.id"),
        "state": word(
            _STATE, ("CREATED", "ACTIVE", "SUSPENDED", "COMPLETED", "PARTIALLY_COMPLETED", "CANCELED", "FAILED")
        ),
        "batchOperationType": _TYPE,
        # Filters and orders use this name.
        "operationType": _TYPE,
        "startDate": column("r.created_at", TIME),
        "endDate": column(_END, TIME),
        "actorType": column("NULL"),
        "actorId": column("nullif(r.requested_by, '')"),
        "operationsTotalCount": ResultMember(ITEM_COUNT, int),
        "operationsFailedCount": ResultMember(count_items("failed"), int),
        "operationsCompletedCount": ResultMember(_COMPLETED, int),
        "errors": json_value("'[]'"),
    },
)
BATCH_ITEMS: Final = Searchable(
    "item of a batch operation",
    ("repair_items m JOIN repairs r ON r.id = m.repair",),
    ("m.repair", "m.instance"),
    {
        "batchOperationKey": column("m.repair"),
        "itemKey": column("m.instance", KEY),
        "operationType": _TYPE,
        "processInstanceKey": column("CASE WHEN r.type != 'delete_evaluation' THEN m.instance END", KEY),
        "rootProcessInstanceKey": column("(SELECT coalesce(root, key) FROM instances WHERE key = m.instance)", KEY),
        "state": choice(
            {
                "ACTIVE": f"m.state IN ({UNFINISHED})",
                "COMPLETED": "m.state = 'succeeded'",
                "FAILED": "m.state = 'failed'",
                "SKIPPED": f"m.state = 'skipped' AND NOT {_WAS_STOPPED}",
                "CANCELED": _WAS_STOPPED,
            }
        ),
        "processedDate": column(
            f"CASE WHEN m.state NOT IN ({UNFINISHED}) AND NOT {_WAS_STOPPED} THEN m.changed_at END", TIME
        ),
        "errorMessage": ResultMember("CASE m.state WHEN 'failed' THEN m.message END", str),
    },
)
