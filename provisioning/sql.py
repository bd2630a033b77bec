"""Handwritten SQL for hot paths, prepared once per connection.

As query sets, these statements take 4 ms of CPU per reconciliation to compile. The server needs 2 ms to plan the claim,
and a tenth of that to run it. Less frequent queries use query sets.

Some columns are named differently from their model fields: `lease_epoch` is `fencing_token`, `deaths` is
`worker_crashes`, `plan_type_id` is `size_id`, and `former_release_id` is `previous_release_id`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import timedelta
from functools import cache
from itertools import islice
from typing import Any

import psycopg
from django.db import DEFAULT_DB_ALIAS, connection
from django.db.models import F, Field, Func, IntegerField, Model
from django.db.models.expressions import Combinable, DatabaseDefault

from provisioning.domain.releases import MANAGED_PATTERN
from provisioning.policy.kinds import SIDE_KINDS
from tenants.actor import Actor

# A cluster is quarantined after this many consecutive worker crashes.
MAX_WORKER_CRASHES = 3


# A claim always compares this many of the oldest due rows. Up to this backlog, the fair order is exact.
WINDOW = 32

# With a longer backlog, a claim also compares the oldest and the newest row of each shard. An organization always maps
# to the same shard. Its backlog can therefore hide only organizations in that shard, and only while their rows are
# neither its oldest nor its newest.
#
# The index `cluster_lane` uses the same expression. The query also orders by it: under row-level security, the query
# planner does not infer from the filter that it is constant.
SHARDS = 32
SHARD = f"(get_byte(uuid_send(organization_id), 15) & {SHARDS - 1})"

# This many workers can claim from one organization's backlog at once, each skipping the rows that others have locked.
CLAIMERS = 8

_IS_SIDE_OPERATION = "kind IN ({})".format(", ".join(f"'{kind}'" for kind in SIDE_KINDS))
_DUE = """
    due_at <= statement_timestamp() AND deleted_at IS NULL
    AND (lease_expires_at IS NULL OR lease_expires_at <= statement_timestamp())
"""
# For scans of all rows. The subquery hides the time from the query planner, which then expects a third of the rows to
# be due and reads them in index order. With statistics from a quiet hour, it would otherwise expect none, and sort the
# whole backlog for each shard.
_DUE_FOR_SCAN = _DUE.replace("statement_timestamp()", "(SELECT statement_timestamp())")
_CANDIDATE = "SELECT id, organization_id, due_at, lease_epoch FROM provisioning_cluster"

_BY_ID = f"{_CANDIDATE} WHERE id = %(cluster_id)s AND {_DUE}"

_FAIR_CANDIDATES = f"""
    WITH oldest AS MATERIALIZED ({_CANDIDATE} WHERE {_DUE_FOR_SCAN} ORDER BY due_at LIMIT {WINDOW})
    SELECT * FROM oldest
    UNION
    SELECT edge.* FROM generate_series(0, {SHARDS - 1}) AS shard CROSS JOIN LATERAL (
        ({_CANDIDATE} WHERE {SHARD} = shard AND {_DUE_FOR_SCAN} ORDER BY {SHARD}, due_at LIMIT 1)
        UNION ALL
        ({_CANDIDATE} WHERE {SHARD} = shard AND {_DUE_FOR_SCAN} ORDER BY {SHARD} DESC, due_at DESC LIMIT 1)
    ) AS edge
    WHERE (SELECT count(*) FROM oldest) = {WINDOW}
"""  # noqa: S608 - made of constants

# Every organization's first row comes before any second row. Ties go to the least recently served organization.
#
# A row that changed after the statement's snapshot is skipped, whether it is locked or not. The joined rows (operation,
# audience) come from the snapshot, so the worker would see only half of the change.
_CLAIM = """
WITH candidate AS ({candidates}),
ranked AS (
    SELECT candidate.*, row_number() OVER (PARTITION BY organization_id ORDER BY due_at) AS row_rank FROM candidate
),
queue AS (
    SELECT ranked.*,
        (SELECT max(claimed_at) FROM provisioning_cluster AS other
         WHERE other.organization_id = ranked.organization_id) AS served_at
    FROM ranked WHERE row_rank <= {claimers}
),
picked AS (
    SELECT cluster.id FROM queue JOIN provisioning_cluster AS cluster USING (id)
    WHERE cluster.due_at = queue.due_at AND cluster.lease_epoch = queue.lease_epoch
    ORDER BY row_rank, served_at NULLS FIRST, queue.due_at
    LIMIT 1 FOR NO KEY UPDATE OF cluster SKIP LOCKED
),
claimed AS (
    UPDATE provisioning_cluster AS cluster SET
        claimed_at = statement_timestamp(),
        lease_epoch = lease_epoch + 1,
        lease_expires_at = statement_timestamp() + {ttl},
        due_at = statement_timestamp() + {ttl},
        deaths = CASE WHEN {is_no_crash} THEN LEAST(deaths, {max_crashes} - 1) ELSE GREATEST(deaths, 1) END
    FROM picked WHERE cluster.id = picked.id
    RETURNING cluster.*
)
SELECT {columns}, statement_timestamp(), operation.id, operation.kind, operation.deadline_at, operation.timed_steps,
ARRAY(
    SELECT kind FROM provisioning_operationstep WHERE operation_id = operation.id AND attempts > 0
), backup.number, backup.reason, EXISTS (
    SELECT FROM provisioning_operation WHERE cluster_id = claimed.id AND state IN ('pending', 'running') AND {is_side}
)
FROM claimed
JOIN tenants_audience AS audience ON audience.id = claimed.audience_id
JOIN provisioning_region AS region ON region.slug = claimed.region_id
JOIN provisioning_plantype AS size ON size.slug = claimed.plan_type_id
JOIN provisioning_release AS release ON release.version = claimed.release_id
LEFT JOIN provisioning_release AS previous_release ON previous_release.version = claimed.former_release_id
LEFT JOIN provisioning_backup AS data_source ON data_source.id = claimed.data_source_id
LEFT JOIN provisioning_backup AS backup ON backup.cluster_id = claimed.id AND backup.state = 'wanted'
LEFT JOIN provisioning_operation AS operation
    ON operation.cluster_id = claimed.id AND operation.state IN ('pending', 'running') AND NOT operation.{is_side}
"""

BEGIN_ISOLATED = """
UPDATE provisioning_cluster SET
    deaths = deaths + 1,
    lease_expires_at = statement_timestamp() + %(ttl)s,
    due_at = CASE WHEN due_at <= statement_timestamp() THEN due_at ELSE statement_timestamp() + %(ttl)s END
WHERE id = %(id)s AND lease_epoch = %(fencing_token)s
"""

# A row that is already due stays due. Either it was enqueued during the lease, or the lease has expired, after which
# enqueuing leaves no trace.
_RELEASE_LEASE = """
UPDATE provisioning_cluster SET
    lease_expires_at = NULL,
    due_at = CASE
        WHEN %(is_deleted)s THEN NULL
        WHEN due_at <= statement_timestamp() THEN due_at
        ELSE statement_timestamp() + %(due_in)s::interval
    END
    {assignments}
WHERE id = %(id)s AND lease_epoch = %(fencing_token)s
"""

_ENQUEUE = """
UPDATE provisioning_cluster SET due_at = LEAST(due_at, statement_timestamp()) {reset}
WHERE id = %(cluster_id)s AND deleted_at IS NULL {unless}
"""
ENQUEUE = _ENQUEUE.format(reset="", unless=f"AND deaths < {MAX_WORKER_CRASHES}")
ENQUEUE_MANUALLY = _ENQUEUE.format(reset=", deaths = 0", unless="")

# Clusters for display: select the rows first, then join their relations and derived values. As a query set, each read
# takes 5 ms of CPU to compile, and the server needs as long again to plan it.
_DETAIL = """
SELECT {columns}, statement_timestamp(), operation.id, operation.kind,
    ARRAY(
        SELECT following.version FROM provisioning_release AS following
        JOIN provisioning_channel_releases AS member ON member.release_id = following.version
        WHERE member.channel_id = cluster.channel_id AND following.is_offered
            AND following.upgrades_from @> ARRAY[cluster.release_id]
    ),
    ARRAY(
        SELECT earlier.version FROM provisioning_release AS own
        JOIN provisioning_release AS earlier ON earlier.version = ANY(own.downgrades_to)
        JOIN provisioning_channel_releases AS member ON member.release_id = earlier.version
        WHERE own.version = cluster.release_id AND member.channel_id = cluster.channel_id AND earlier.is_offered
    ),
    (SELECT created_at FROM provisioning_backup WHERE cluster_id = cluster.id AND state = 'completed'
     AND as_of IS NULL AND {is_own_backup} = {is_managed} ORDER BY number DESC LIMIT 1),
    CASE WHEN cluster.former_engine_state = '' AND {is_managed} THEN 0 ELSE (
        SELECT count(*) FROM provisioning_backup WHERE cluster_id = cluster.id AND state = 'completed'
            AND NOT {is_own_backup}
    ) END,
    EXISTS (SELECT FROM provisioning_backup WHERE cluster_id = cluster.id AND state = 'wanted'),
    drill.id, drill.verified_at, drill.recovery_seconds, drill.loss_seconds
FROM (
    SELECT * FROM provisioning_cluster AS cluster
    WHERE organization_id = %(organization_id)s AND deleted_at IS NULL {within} AND {which}
) AS cluster
JOIN provisioning_region AS region ON region.slug = cluster.region_id
JOIN provisioning_plantype AS size ON size.slug = cluster.plan_type_id
LEFT JOIN provisioning_backup AS data_source ON data_source.id = cluster.data_source_id
LEFT JOIN LATERAL (
    SELECT id, kind FROM provisioning_operation WHERE cluster_id = cluster.id AND state IN ('pending', 'running')
    ORDER BY {is_side}, created_at LIMIT 1
) AS operation ON true
LEFT JOIN LATERAL (
    SELECT id, verified_at, recovery_seconds, loss_seconds FROM provisioning_backup
    WHERE cluster_id = cluster.id AND state = 'completed' AND verified_at IS NOT NULL AND {is_own_backup} = {is_managed}
    ORDER BY verified_at DESC LIMIT 1
) AS drill ON true
ORDER BY cluster.created_at DESC, cluster.id DESC
"""
_IS_MANAGED = f"(release_id ~ '{MANAGED_PATTERN}')"
# The former engine's backups do not protect a cluster that has moved to the new one.
_ENGINES = {"is_own_backup": _IS_MANAGED, "is_managed": f"(cluster.release_id ~ '{MANAGED_PATTERN}')"}
# A restore test's copy on a former engine is listed, because only its owner can delete it.
_LISTED = f"(drill_of_id IS NULL OR NOT {_IS_MANAGED})"
_NEWEST_FIRST = _LISTED + " {after} ORDER BY created_at DESC, id DESC LIMIT {limit}"
_AFTER = "AND (created_at, id) < (%(created_at)s, %(id)s)"
# `OrganizationQuerySet.within` as SQL.
_WITHIN = """AND EXISTS (
    SELECT FROM provisioning_cluster AS original
    WHERE id = COALESCE((SELECT cluster_id FROM provisioning_backup WHERE id = cluster.drill_of_id), cluster.id)
        AND (original.id = ANY(%(clusters)s::uuid[]) OR original.stage = ANY(%(stages)s::text[]))
)"""


def parameters_of(actor: Actor) -> dict[str, Any]:
    """Return the parameters that confine a statement to the actor's organization and limits."""
    return {"organization_id": actor.organization, **(actor.limits.to_json() if actor.limits else {})}


def _format(statement: str, is_limited: bool, **parts: str) -> str:
    return statement.format(within=_WITHIN if is_limited else "", is_side=_IS_SIDE_OPERATION, **_ENGINES, **parts)


def detail_statement(columns: str, *, is_limited: bool) -> str:
    """Return SQL that reads one cluster of an organization; see `selectors.cluster`."""
    return _format(_DETAIL, is_limited, columns=columns, which="id = %(cluster_id)s")


def chosen_statement(columns: str, *, is_limited: bool) -> str:
    """Return SQL that reads several clusters of an organization; see `selectors.clusters_with_ids`."""
    return _format(_DETAIL, is_limited, columns=columns, which="id = ANY(%(cluster_ids)s::uuid[])")


_HAS_TAGS = "tags @> %(tags)s::jsonb AND tags ?& %(tag_keys)s::text[] AND "


def list_statement(columns: str, *, limit: int, is_first: bool, is_limited: bool, matching: Iterable[str] = ()) -> str:
    """Return SQL that lists an organization's clusters, newest first; see `selectors.clusters_of`.

    The limit is inlined, because the server would estimate a parameter at a tenth of all rows. Each column in
    `matching` must equal the parameter of the same name, but `tags` must contain it, and the `tag_keys`.
    """
    which = "".join(_HAS_TAGS if column == "tags" else f"{column} = %({column})s AND " for column in matching)
    which += _NEWEST_FIRST.format(after="" if is_first else _AFTER, limit=limit)
    return _format(_DETAIL, is_limited, columns=columns, which=which)


# One operation. Its steps and the organization's step history are read separately.
_OPERATION = """
SELECT {columns}, statement_timestamp(), EXISTS (
    SELECT FROM provisioning_cluster AS other
    WHERE other.organization_id = operation.organization_id AND other.region_id = cluster.region_id
        AND other.deleted_at IS NULL AND other.lifecycle = 'running' AND other.id <> cluster.id
), (
    SELECT kind FROM provisioning_operation WHERE cluster_id = cluster.id AND state IN ('pending', 'running')
    ORDER BY {is_side}, created_at LIMIT 1
)
FROM provisioning_operation AS operation
JOIN provisioning_cluster AS cluster ON cluster.id = operation.cluster_id
JOIN provisioning_region AS region ON region.slug = cluster.region_id
LEFT JOIN provisioning_backup AS drill_of ON drill_of.id = cluster.drill_of_id
LEFT JOIN provisioning_cluster AS source_cluster ON source_cluster.id = drill_of.cluster_id
WHERE operation.id = %(operation_id)s AND operation.organization_id = %(organization_id)s {within}
"""
_STEPS = (
    "SELECT {columns} FROM provisioning_operationstep AS step WHERE operation_id = %(operation_id)s ORDER BY position"
)


def operation_statement(columns: str, *, is_limited: bool) -> str:
    """Return SQL that reads one operation of an organization; see `selectors.operation`."""
    return _format(_OPERATION, is_limited, columns=columns)


def steps_statement(columns: str) -> str:
    """Return SQL that reads an operation's steps in order."""
    return _STEPS.format(columns=columns)


def histories_statement(limit: int) -> str:
    """Return `history_statement` for several organizations at once."""
    return f"""
        SELECT * FROM unnest(%(organization_ids)s::uuid[]) AS requested (id),
        LATERAL ({history_statement(limit, "requested.id")}) AS history
    """  # noqa: S608 - no user input


def history_statement(limit: int, organization: str = "%(organization_id)s") -> str:
    """Return SQL that reads the kinds and durations of an organization's recent steps, for `baselines_of`."""
    return f"""
        SELECT kind, finished_at - started_at FROM provisioning_operationstep
        WHERE organization_id = {organization} AND state = 'done' AND started_at IS NOT NULL
            AND finished_at > statement_timestamp() - interval '90 days'
        ORDER BY finished_at DESC LIMIT {limit}
    """  # noqa: S608 - no user input


# The organizations that are confined to any regions, for `Region.admits`.
ALL_CONFINED = "ARRAY(SELECT DISTINCT unnest(confined_organizations) FROM provisioning_region)"

# The catalogue rows for a new cluster; any of them may be missing. A transaction that waits for the region's lock reads
# the updated row, which counts every cluster added in the meantime.
_CATALOGUE = """
WITH region AS (SELECT * FROM provisioning_region WHERE slug = %(region)s::text FOR NO KEY UPDATE)
SELECT {columns}, {all_confined}
FROM (SELECT) AS requested
LEFT JOIN region ON true
LEFT JOIN provisioning_plantype AS size ON size.slug = %(size)s::text AND size.is_offered
LEFT JOIN provisioning_channel AS channel ON channel.slug = %(channel)s::text
LEFT JOIN provisioning_release AS release ON CASE %(release)s::text
    WHEN '' THEN release.version = channel.default_release_id
    ELSE release.version = %(release)s::text AND release.is_offered AND EXISTS (
        SELECT FROM provisioning_channel_releases AS member
        WHERE member.channel_id = channel.slug AND member.release_id = release.version
    )
END
"""


def catalogue_statement(columns: str) -> str:
    """Return SQL that reads a new cluster's catalogue rows and locks its region, for `region_choice`."""
    return _CATALOGUE.format(columns=columns, all_confined=ALL_CONFINED)


def claim_statement(columns: str, *, ttl: timedelta, by_id: bool, is_after_outage: bool = False) -> str:
    """Return SQL that claims one due row and loads its inputs; see `ClusterQuerySet.claim`.

    The lease duration is inlined: a statement without parameters has a single plan, which is always cached.
    """
    candidates = _BY_ID if by_id else _FAIR_CANDIDATES
    lease = f"interval '{ttl.total_seconds()} seconds'"
    return _CLAIM.format(
        is_side=_IS_SIDE_OPERATION,
        candidates=candidates,
        columns=columns,
        max_crashes=MAX_WORKER_CRASHES,
        claimers=CLAIMERS,
        ttl=lease,
        is_no_crash="true" if is_after_outage else "lease_expires_at IS NULL",
    )


def release_lease_statement(columns: tuple[str, ...]) -> str:
    """Return SQL that writes these columns and releases a current lease; see `ClusterQuerySet.release_lease`."""
    return _RELEASE_LEASE.format(assignments="".join(f", {column} = %({column})s" for column in columns))


def columns_of(sources: Iterable[tuple[str, type[Model]]]) -> str:
    """Return the select list for these aliased tables, in the order that `read_instance` expects."""
    return ", ".join(f"{alias}.{field.column}" for alias, model in sources for field in model._meta.concrete_fields)


def read_instance(model: type[Model], values: Iterator[Any]) -> Model | None:
    """Consume one model's columns from `values`. Return None if the join found no row."""
    names, converters = _field_readers(model)
    columns = list(islice(values, len(names)))
    if all(column is None for column in columns):
        return None
    for index, convert in converters:
        columns[index] = convert(columns[index], None, connection)
    return model.from_db(DEFAULT_DB_ALIAS, names, columns)


@cache
def _field_readers(model: type[Model]) -> tuple[list[str], list[tuple[int, Callable[..., Any]]]]:
    """Return a model's attribute names, and Django's value converters with their column positions."""
    fields = model._meta.concrete_fields
    converters = [
        (index, convert) for index, field in enumerate(fields) for convert in field.get_db_converters(connection)
    ]
    return [field.attname for field in fields], converters


def fetch(statement: str, parameters: Mapping[str, Any]) -> tuple[Any, ...] | None:
    """Run a prepared statement and return its first row, None when there is none."""
    with connection.cursor() as cursor:
        _execute_prepared(cursor, statement, parameters)
        row: tuple[Any, ...] | None = cursor.fetchone()
        return row


def fetch_all(statement: str, parameters: Mapping[str, Any]) -> list[tuple[Any, ...]]:
    """Run a prepared statement and return its rows."""
    with connection.cursor() as cursor:
        _execute_prepared(cursor, statement, parameters)
        return list(cursor.fetchall())


def execute(statement: str, parameters: Mapping[str, Any]) -> int:
    """Run a prepared statement and return how many rows it changed."""
    with connection.cursor() as cursor:
        _execute_prepared(cursor, statement, parameters)
        return int(cursor.rowcount)


def insert(*rows: Model) -> None:
    """Insert rows of one model with one prepared statement, as `save` would, but without signals.

    Database defaults are read back if there is a single row. Field values must not be expressions.
    """
    model = type(rows[0])
    values: list[Any] = []
    defaulted = [field for field in model._meta.concrete_fields if isinstance(_value(field, rows[0]), DatabaseDefault)]
    given = [field for field in model._meta.concrete_fields if field not in defaulted]
    for row in rows:
        values += [field.get_db_prep_save(_value(field, row), connection) for field in given]
    statement = _insert_statement(
        model._meta.db_table, tuple(f.column for f in given), len(rows), tuple(f.column for f in defaulted)
    )
    with connection.cursor() as cursor:
        _execute_prepared(cursor, statement, values)
        returned = cursor.fetchone() if defaulted else ()
    for field, value in zip(defaulted, returned, strict=True):
        setattr(rows[0], field.attname, value)
    for row in rows:
        row._state.adding, row._state.db = False, DEFAULT_DB_ALIAS


def _value(field: Field[Any, Any], row: Model) -> Any:
    return field.pre_save(row, add=True)


@cache
def _insert_statement(table: str, columns: tuple[str, ...], rows: int, returned: tuple[str, ...]) -> str:
    placeholders = ", ".join(["(" + ", ".join(["%s"] * len(columns)) + ")"] * rows)
    returning = f" RETURNING {', '.join(returned)}" if returned else ""
    return f"INSERT INTO {table} ({', '.join(columns)}) VALUES {placeholders}{returning}"  # noqa: S608 - no user input


def _execute_prepared(cursor: Any, statement: str, parameters: Mapping[str, Any] | Sequence[Any]) -> None:
    """Execute on a cursor that prepares statements. Django's wrapper still counts the query and translates errors."""
    server: psycopg.Connection[Any] = connection.connection
    server.prepare_threshold = 0  # prepare on first use; Django's own cursors inline values and never prepare
    cursor.cursor = psycopg.Cursor(server)
    cursor.execute(statement, parameters)


def shard_expression() -> Combinable:
    """Return the expression for the organization's shard. It must match `SHARD`."""
    last_byte = Func(
        Func(F("organization"), function="uuid_send"), 15, function="get_byte", output_field=IntegerField()
    )
    return last_byte.bitand(SHARDS - 1)
