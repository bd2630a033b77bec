"""What a failure of an external task has besides its row in `attempts`. Other jobs add no row."""

from __future__ import annotations

from typing import Final

# Of all failures of a task but its last one. A running instance's rows cannot be deleted for space.
EARLIER_LENGTH: Final = 2000

# `retries` are those before the failure, and null until a client has set them.
TABLES: Final = {
    "failure_details": """(instance INT, element INT, failed_at INT, number INT, worker TEXT, retries INT, details TEXT,
        PRIMARY KEY (instance, element, failed_at, number))"""
}
# For the row of `attempts` with this alias.
OF_ATTEMPT: Final = "({0}.instance, {0}.element, {0}.ended_at, coalesce({0}.number, 0))"
# The triggers are stored, so that they also work after a rollback.
STATEMENTS: Final = (
    f"""CREATE TRIGGER IF NOT EXISTS delete_failure_details AFTER DELETE ON attempts BEGIN
        DELETE FROM failure_details WHERE (instance, element, failed_at, number) = {OF_ATTEMPT.format("old")}; END""",
    f"""CREATE TRIGGER shorten_failure_details BEFORE INSERT ON failure_details BEGIN
        UPDATE failure_details SET details = substr(details, 1, {EARLIER_LENGTH - 1}) || '…'
        WHERE instance = new.instance AND element = new.element AND length(details) > {EARLIER_LENGTH}; END""",
)
# Its values are the job, the time and the details. It must run before the failure changes the job.
ADD_FAILURE_DETAILS: Final = """
REPLACE INTO failure_details
SELECT w.instance, w.owner, ?2, iif(w.state = 'activated', e.attempts, 0), e.worker,
    iif(j.state != 'CREATED', w.retries, NULL), nullif(?3, '')
FROM waits w CROSS JOIN elements e ON e.key = w.owner LEFT JOIN jobs j ON j.key = w.key WHERE w.key = ?1"""
