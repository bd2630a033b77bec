"""The tables of the sums behind a process's performance (`view.history.sums`)."""

from __future__ import annotations

from typing import Final

from flowplane_engine.support.times import DAY

TABLES: Final = {
    # The instances whose start or end the sums still lack.
    "unsummed": "(instance INTEGER PRIMARY KEY, lacks_start INT)",
    # What happened in one slot of time. `name` is an element's id, the id of a split value, or "" for whole instances.
    "sums": """(definition INT, kind TEXT, slot INT, name TEXT, content BLOB,
        PRIMARY KEY (definition, kind, slot, name)) WITHOUT ROWID""",
    # Its one row has the time before which the sums may lack instances.
    "sum_horizon": "(since INT)",
    # After a rebuild: up to which record the sums have each partition's log already.
    "summed_logs": "(id INTEGER PRIMARY KEY, position INT, time INT)",
    # The versions that had sums before a rebuild, which may not bring back the deleted ones.
    "summed_versions": "(key INTEGER PRIMARY KEY, process_id TEXT, version INT)",
    # The sums of the passes that a large instance has lost. They count when it has completed.
    "omitted_steps": "(instance INT, name TEXT, content BLOB, PRIMARY KEY (instance, name)) WITHOUT ROWID",
    # The slowest few of each slot. An index of all durations would cost a random write for every instance.
    "slow_instances": "(instance INTEGER PRIMARY KEY, definition INT, slot INT, duration INT)",
    # `started_at` and `instance` say how far back the earlier instances have been split, and are null once all are.
    # `is_kept`: it is from before the present rebuild, so it has the instances that are replayed.
    "splits": "(process_id TEXT PRIMARY KEY, variable TEXT, started_at INT, instance INT, is_kept INT)",
    "split_values": "(id INTEGER PRIMARY KEY, process_id TEXT, value TEXT)",
    "split_members": "(instance INTEGER PRIMARY KEY, value_id INT)",
}
# Every version that may have sums.
VERSIONS: Final = "(SELECT key, process_id, version FROM definitions UNION SELECT * FROM summed_versions)"
# No log reaches back a year, so these outlast a rebuild from the same log.
LASTING_TABLES: Final = (
    "sums",
    "sum_horizon",
    "month_horizon",
    "summed_logs",
    "summed_versions",
    "splits",
    "split_values",
    "split_members",
)
BEFORE_REBUILD: Final = (
    """REPLACE INTO summed_versions SELECT key, process_id, version FROM definitions
        WHERE EXISTS (SELECT 1 FROM sums WHERE definition = key)""",
    "UPDATE splits SET is_kept = 1 WHERE instance IS NULL AND NOT EXISTS (SELECT 1 FROM summed_logs)",
    # A split that still lacks instances begins again.
    "UPDATE splits SET variable = '', instance = NULL WHERE NOT is_kept",
    # An earlier rebuild may not have caught up yet.
    """REPLACE INTO summed_logs SELECT id, position, time FROM partitions p
        WHERE NOT EXISTS (SELECT 1 FROM summed_logs s WHERE s.id = p.id AND s.position > p.position)""",
    # The rebuild forgets the gaps and the queue, which both say what the sums lack.
    """UPDATE sum_horizon SET since = max(since,
        (SELECT coalesce(max(until), 0) FROM gaps WHERE kind = 'history'),
        (SELECT coalesce(max(time), 0) FROM partitions WHERE EXISTS (SELECT 1 FROM unsummed)))""",
)
_OF_INSTANCES: Final = ("unsummed", "omitted_steps", "slow_instances", "split_members")
# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    # With `started_at`, the tokens of a jam are summed in the index alone. It serves earlier releases as before.
    "DROP INDEX IF EXISTS open_elements",
    """CREATE INDEX open_elements ON elements (step, waiting_since, instance, ended_at, started_at)
        WHERE ended_at IS NULL""",
    "CREATE INDEX slow_instances_by_slot ON slow_instances (definition, slot, duration)",
    "CREATE INDEX slow_instances_by_duration ON slow_instances (definition, duration, slot)",
    "CREATE INDEX IF NOT EXISTS split_values_by_process ON split_values (process_id)",
    "CREATE INDEX IF NOT EXISTS split_members_by_value ON split_members (value_id)",
    "INSERT INTO unsummed SELECT key, 1 FROM instances",
    # Instances that completed without an incident expire first, so an existing history is whole from their first on.
    """INSERT INTO sum_horizon SELECT coalesce((
        SELECT ended_at FROM instances i WHERE state = 'completed' AND ended_at NOT NULL
            AND NOT EXISTS (SELECT 1 FROM incidents WHERE instance = i.key) ORDER BY ended_at LIMIT 1
    ), (SELECT max(time) FROM partitions), 0) WHERE NOT EXISTS (SELECT 1 FROM sum_horizon)""",
    """CREATE TRIGGER IF NOT EXISTS sum_start AFTER INSERT ON instances
        BEGIN INSERT OR IGNORE INTO unsummed VALUES (new.key, 1); END""",
    """CREATE TRIGGER IF NOT EXISTS sum_end AFTER UPDATE OF state ON instances WHEN old.state = 'active'
        BEGIN INSERT INTO unsummed VALUES (new.key, 0) ON CONFLICT DO NOTHING; END""",
    f"""CREATE TRIGGER IF NOT EXISTS delete_summed_instance AFTER DELETE ON instances
        BEGIN {" ".join(f"DELETE FROM {table} WHERE instance = old.key;" for table in _OF_INSTANCES)} END""",
    # A value may name a person. It goes with its last instance, because no erasure could find it afterwards.
    """CREATE TRIGGER IF NOT EXISTS delete_split_value AFTER DELETE ON split_members
        WHEN NOT EXISTS (SELECT 1 FROM split_members WHERE value_id = old.value_id)
        BEGIN DELETE FROM split_values WHERE id = old.value_id; END""",
    f"""CREATE TRIGGER IF NOT EXISTS delete_split_sums AFTER DELETE ON split_values BEGIN
        DELETE FROM sums WHERE definition IN (SELECT key FROM {VERSIONS} WHERE process_id = old.process_id)
            AND kind = 'split' AND name = CAST(old.id AS TEXT); END""",
)
# Release 1.8.0 has merged sums that were over 31 days old into weeks, also across the end of a month.
# Like the sums, this table outlasts a rebuild. Its one row has the time from which months can be told apart.
MONTH_TABLES: Final = {"month_horizon": "(since INT)"}
MONTH_STATEMENTS: Final = (
    f"""INSERT INTO month_horizon SELECT iif(EXISTS (SELECT 1 FROM sums WHERE slot < merged), merged, 0)
        FROM (SELECT max(time) - {31 * DAY} AS merged FROM (SELECT time FROM partitions UNION SELECT slot FROM sums))
        WHERE NOT EXISTS (SELECT 1 FROM month_horizon)""",
)
