"""The tables of user tasks and decisions (`view.history.tasks_and_decisions`). A plain order adds no row to these."""

from __future__ import annotations

from typing import Final

TABLES: Final = {
    # The last record of each partition that these tables have.
    "task_positions": "(id INTEGER PRIMARY KEY, position INT)",
    # One that is not native is a job for a worker. Dates are as `languages.bpmn.assignments` writes them, and lists are
    # JSON.
    "user_tasks": """(key INTEGER PRIMARY KEY, owner INT, instance INT, step INT, is_native INT, state TEXT,
        created TEXT, ended TEXT, form_id TEXT, assignee TEXT, due TEXT, follow_up TEXT, priority INT, form_key TEXT,
        form_tag TEXT, external_form TEXT, candidate_groups TEXT, candidate_users TEXT, headers TEXT)""",
    # A native task is on the lists of its assignee and its candidates, and on that of all, whose kind and name are "".
    "task_lists": """(task INT, kind TEXT, name TEXT, state TEXT, created TEXT,
        PRIMARY KEY (task, kind, name)) WITHOUT ROWID""",
    "task_counts": "(kind TEXT, name TEXT, state TEXT, count INT, PRIMARY KEY (kind, name, state)) WITHOUT ROWID",
    "forms": "(key INTEGER PRIMARY KEY, id TEXT, tag TEXT)",
    "decision_files": "(key INTEGER PRIMARY KEY, id TEXT, name TEXT, version INT, resource_name TEXT)",
    "decisions": "(key INTEGER PRIMARY KEY, file INT, id TEXT, name TEXT, version INT)",
    # An evaluation has a row for each of its decisions. That of a client has no `owner`, `instance` and `definition`.
    "decision_instances": """(evaluation INT, number INT, owner INT, instance INT, definition INT, evaluated_at INT,
        file INT, root_decision INT, decision INT, id TEXT, name TEXT, version INT, is_table INT, size INT,
        failure TEXT, result TEXT, inputs TEXT, rules TEXT, PRIMARY KEY (evaluation, number))""",
}
_COUNT_NEW: Final = """
INSERT INTO task_counts VALUES (new.kind, new.name, new.state, 1)
ON CONFLICT (kind, name, state) DO UPDATE SET count = count + 1;"""
_DISCOUNT_OLD: Final = """
UPDATE task_counts SET count = count - 1 WHERE kind = old.kind AND name = old.name AND state = old.state;
DELETE FROM task_counts WHERE kind = old.kind AND name = old.name AND state = old.state AND count = 0;"""
# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    "CREATE INDEX tasks_by_instance ON user_tasks (instance)",
    "CREATE INDEX open_tasks ON user_tasks (owner) WHERE ended IS NULL",
    "CREATE INDEX task_lists_by_key ON task_lists (kind, name, state, task)",
    "CREATE INDEX task_lists_by_time ON task_lists (kind, name, state, created DESC, task)",
    "CREATE INDEX forms_by_id ON forms (id)",
    "CREATE INDEX decisions_by_id ON decisions (id, version)",
    "CREATE INDEX evaluations_by_instance ON decision_instances (instance, evaluated_at)",
    "CREATE INDEX evaluations_by_decision ON decision_instances (id, evaluated_at)",
    "CREATE INDEX evaluations_by_time ON decision_instances (evaluated_at)",
    f"CREATE TRIGGER count_task AFTER INSERT ON task_lists BEGIN {_COUNT_NEW} END",
    f"CREATE TRIGGER discount_task AFTER DELETE ON task_lists BEGIN {_DISCOUNT_OLD} END",
    f"CREATE TRIGGER recount_task AFTER UPDATE ON task_lists BEGIN {_COUNT_NEW} {_DISCOUNT_OLD} END",
    """CREATE TRIGGER relist_task AFTER UPDATE OF state ON user_tasks WHEN new.state != old.state
        BEGIN UPDATE task_lists SET state = new.state WHERE task = new.key; END""",
    "CREATE TRIGGER unlist_task AFTER DELETE ON user_tasks BEGIN DELETE FROM task_lists WHERE task = old.key; END",
    """CREATE TRIGGER IF NOT EXISTS delete_tasks_and_decisions AFTER DELETE ON instances BEGIN
        DELETE FROM user_tasks WHERE instance = old.key;
        DELETE FROM decision_instances WHERE instance = old.key; END""",
)
