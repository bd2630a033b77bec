"""What the official clients' searches need beyond the tables of release 1.6.0. A plain order adds no row to these."""

from __future__ import annotations

from typing import Final

from flowplane_engine.view.history.tables.values import MAX_VALUE_BYTES

TABLES: Final = {
    "definition_details": """(key INTEGER PRIMARY KEY, name TEXT, resource_name TEXT, version_tag TEXT,
        has_start_form INT, deleted_at INT)""",
    # `job_type` and `retries` are those of the step's plain jobs (`view.history.jobs`). `gateway_flow` leads here from
    # an event-based gateway, and `start_message` starts the process here. `event_step` is the step itself, or the start
    # event of an event subprocess.
    "step_details": """(id INTEGER PRIMARY KEY, element_id TEXT, name TEXT, type TEXT, job_type TEXT, retries INT,
        headers TEXT, gateway_flow TEXT, start_message TEXT, tool_properties TEXT, inbound_type TEXT,
        event_step INT, condition TEXT)""",
    "tags": "(instance INT, tag TEXT, PRIMARY KEY (instance, tag)) WITHOUT ROWID",
    "large_values": "(scope INT, name TEXT, value TEXT, PRIMARY KEY (scope, name))",
    # A job that has neither a wait nor `ended_at` has ended with its element.
    "jobs": """(key INTEGER PRIMARY KEY, owner INT, instance INT, type TEXT, retries INT, created_at INT,
        kind TEXT DEFAULT 'BPMN_ELEMENT', listener_event TEXT DEFAULT 'UNSPECIFIED', headers TEXT,
        state TEXT DEFAULT 'CREATED', changed_at INT, ended_at INT, worker TEXT, message TEXT, error_code TEXT,
        denied_reason TEXT, attempts INT DEFAULT 0)""",
    "incident_jobs": "(instance INT, key INTEGER PRIMARY KEY, job INT)",
    # Those for messages, also after their end.
    "subscriptions": """(key INTEGER PRIMARY KEY, owner INT, instance INT, step INT, name TEXT, correlation_key TEXT,
        since INT)""",
    # `element` is the element instance that the message has completed or begun. A start event has no `owner`.
    "correlations": """(element INTEGER PRIMARY KEY, subscription INT, message INT, owner INT, instance INT, step INT,
        name TEXT, correlation_key TEXT, correlated_at INT)""",
}
_OF_INSTANCES: Final = ("tags", "jobs", "incident_jobs", "subscriptions", "correlations")
# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    "CREATE INDEX IF NOT EXISTS instances_by_end ON instances (state, ended_at) WHERE ended_at NOT NULL",
    "CREATE INDEX instances_by_tag ON tags (tag)",
    "CREATE INDEX message_starts ON step_details (start_message) WHERE start_message IS NOT NULL",
    "CREATE INDEX jobs_by_owner ON jobs (owner)",
    "CREATE INDEX jobs_by_instance ON jobs (instance)",
    "CREATE INDEX incident_jobs_by_instance ON incident_jobs (instance)",
    """INSERT OR IGNORE INTO incident_jobs SELECT n.instance, n.key, w.key FROM incidents n CROSS JOIN waits w
        ON w.owner = n.owner WHERE ended_at IS NULL AND state = 'blocked' AND reason IN ('no_retries', 'uncaught_error')
    """,
    "CREATE INDEX subscriptions_by_instance ON subscriptions (instance)",
    "CREATE INDEX subscriptions_by_key ON subscriptions (correlation_key)",
    "CREATE INDEX correlations_by_instance ON correlations (instance, subscription)",
    "CREATE INDEX correlations_by_key ON correlations (correlation_key)",
    f"""CREATE TRIGGER IF NOT EXISTS delete_search_rows AFTER DELETE ON instances
        BEGIN {" ".join(f"DELETE FROM {table} WHERE instance = old.key;" for table in _OF_INSTANCES)} END""",
    *(
        f"""CREATE TRIGGER IF NOT EXISTS {change}_large_value AFTER {change} ON variables
            WHEN old.size > {MAX_VALUE_BYTES}
            BEGIN DELETE FROM large_values WHERE scope = old.scope AND name = old.name; END"""
        for change in ("update", "delete")
    ),
)
