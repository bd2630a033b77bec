"""Read operations for display, with their steps and verdicts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cache
from typing import Any, cast
from uuid import UUID

from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from common.errors import NotFound
from provisioning import policy, sql
from provisioning.domain import verdicts
from provisioning.domain.enums import (
    OPEN_STATES,
    PASSED_STEPS,
    OperationKind,
    OperationState,
    StepKind,
    StepState,
)
from provisioning.domain.operator_notes import without_notes
from provisioning.domain.situation import OperationSituation, Situation
from provisioning.domain.spec import (
    Lifecycle,
)
from provisioning.domain.steps import declaration_of_step
from provisioning.models import Backup, Cluster, Operation, OperationStep, Region
from provisioning.selectors.situations import open_operation_field, operation_situation_of, situation_of
from tenants.actor import Actor
from tenants.paging import Page, Slice, slice_newest_first
from tenants.roles import Permission

# How many recent steps are used to estimate durations. More would only add outdated figures.
HISTORY_ROWS = 200


# The tables read for an operation. A restore test is shown under the name of the backup's source cluster.
_OPERATION_TABLES = (
    ("operation", Operation),
    ("cluster", Cluster),
    ("region", Region),
    ("drill_of", Backup),
    ("source_cluster", Cluster),
)


@dataclass(frozen=True, slots=True)
class StepDetail:
    """A step for display. `seconds` is its duration so far, or None if it has not started."""

    kind: StepKind
    title: str
    state: StepState
    waits_for: str
    started_at: datetime | None
    finished_at: datetime | None
    seconds: float | None
    attempts: int

    @property
    def counted_attempts(self) -> int:
        """How often the step was tried, or 0 for a step that always acts several times, such as a rolling restart."""
        return 0 if declaration_of_step(self.kind).repeats else self.attempts


@dataclass(frozen=True, slots=True)
class OperationDetail:
    """An operation with its verdict.

    For a restore test, `drill_of` is the backup, and `cluster_name` is the name of the backup's source cluster.
    """

    id: UUID
    cluster_id: UUID
    cluster_name: str
    is_cluster_gone: bool
    drill_of: UUID | None
    kind: OperationKind
    changes: Mapping[str, Sequence[Any]]
    deletion_report: Mapping[str, Any] | None
    state: OperationState
    verdict: verdicts.Verdict | None
    percent: int
    waits_for: str
    spec_generation: int
    actor_kind: str
    actor_label: str
    created_at: datetime
    started_at: datetime | None
    finished_at: datetime | None
    deadline_at: datetime | None
    error_code: str
    error_message: str
    attempts: int
    steps: Sequence[StepDetail]
    situation: OperationSituation
    cluster_situation: Situation

    @property
    def can_cancel(self) -> bool:
        """Whether a request to cancel it would be accepted."""
        return self._allows(policy.Control.CANCEL)

    @property
    def can_retry(self) -> bool:
        """Whether a request to retry it would be accepted."""
        return self._allows(policy.Control.RETRY)

    @property
    def can_force(self) -> bool:
        """Whether a request to force it would be accepted."""
        return self._allows(policy.Control.FORCE)

    @property
    def is_open(self) -> bool:
        """Whether the operation is pending or running."""
        return self.state in OPEN_STATES

    @property
    def is_settled(self) -> bool:
        """Whether a program should stop waiting: it has ended, or only waits for its undo window to close."""
        is_waiting = any(it.kind is StepKind.UNDO_WINDOW and it.state is StepState.RUNNING for it in self.steps)
        # The steps are read after the operation, so they can be ahead of a state that is still pending.
        return not self.is_open or (is_waiting and self.state is OperationState.RUNNING)

    @property
    def is_confirmed(self) -> bool:
        """Whether the region confirmed the result. A force delete may have left resources behind."""
        return self.state is OperationState.SUCCEEDED and not self.error_code

    def _allows(self, control: policy.Control) -> bool:
        return policy.control_refusal(control, self.situation, self.cluster_situation) is None


def operations_of(actor: Actor, page: Page, cluster_id: UUID | None = None) -> Slice[OperationDetail]:
    """Return the organization's operations, or one cluster's, newest first. Three queries."""
    actor.require(Permission.CLUSTERS_READ)
    rows = _with_steps(Operation.objects.for_actor(actor))
    if cluster_id is not None:
        rows = rows.filter(cluster_id=cluster_id)
    found = slice_newest_first(rows, page)
    baselines = _baselines(actor.organization, found.items)
    return Slice([_operation_detail(row, list(row.steps.all()), baselines) for row in found.items], found.next_cursor)


def operations_matching(actor: Actor, condition: Q, *, limit: int) -> list[OperationDetail]:
    """Return the organization's newest operations that meet a condition. At most three queries."""
    actor.require(Permission.CLUSTERS_READ)
    rows = _with_steps(Operation.objects.for_actor(actor)).filter(condition)
    found = list(rows.order_by("-created_at")[:limit])
    baselines = _baselines(actor.organization, found)
    return [_operation_detail(row, list(row.steps.all()), baselines) for row in found]


def operation(actor: Actor, operation_id: UUID) -> OperationDetail:
    """Return one operation with its steps and verdict. Three prepared statements.

    Raises:
        NotFound: no such operation in the actor's organization.
    """
    actor.require(Permission.CLUSTERS_READ)
    parameters = {**sql.parameters_of(actor), "operation_id": operation_id}
    values = sql.fetch(_operation_statement(is_limited=bool(actor.limits)), parameters)
    if values is None:
        raise NotFound("There is no such operation in this organization.")
    row = _build_operation(values)
    found = sql.fetch_all(_steps_statement(), parameters)
    steps = [cast(OperationStep, sql.read_instance(OperationStep, iter(step))) for step in found]
    return _operation_detail(row, steps, _baselines(actor.organization, [row]))


def operations_across_organizations(rows: QuerySet[Operation]) -> list[OperationDetail]:
    """Return these operations with their notes for operators. At most three queries."""
    found = list(_with_steps(rows))
    seconds: dict[tuple[UUID, str], list[float]] = defaultdict(list)
    if busy := list({row.organization_id for row in found if row.state in OPEN_STATES}):
        histories = sql.histories_statement(HISTORY_ROWS)
        for owner, kind, duration in sql.fetch_all(histories, {"organization_ids": busy}):
            seconds[owner, kind].append(duration.total_seconds())
    owners = {row.organization_id for row in found}
    baselines = {
        owner: {kind: verdicts.baseline_of(kind, seconds[owner, kind]) for kind in StepKind} for owner in owners
    }
    return [_operation_detail(row, list(row.steps.all()), baselines[row.organization_id], word=str) for row in found]


def baselines_of(organization_id: UUID) -> Mapping[StepKind, verdicts.Baseline | None]:
    """Return this organization's usual duration of each kind of step, falling back to the priors. One query."""
    seconds: dict[StepKind, list[float]] = defaultdict(list)
    history = sql.history_statement(HISTORY_ROWS)
    for kind, duration in sql.fetch_all(history, {"organization_id": organization_id}):
        seconds[StepKind(kind)].append(duration.total_seconds())
    return {kind: verdicts.baseline_of(kind, seconds[kind]) for kind in StepKind}


def _baselines(organization_id: UUID, operations: Iterable[Operation]) -> Mapping[StepKind, verdicts.Baseline | None]:
    """Return the paces. Query the history only if an operation is open."""
    return baselines_of(organization_id) if any(row.state in OPEN_STATES for row in operations) else verdicts.PRIORS


@cache
def _operation_statement(*, is_limited: bool) -> str:
    return sql.operation_statement(sql.columns_of(_OPERATION_TABLES), is_limited=is_limited)


@cache
def _steps_statement() -> str:
    return sql.steps_statement(sql.columns_of([("step", OperationStep)]))


def _build_operation(values: Sequence[Any]) -> Operation:
    rest = iter(values)
    row, cluster, region, drill_of, source_cluster = (
        cast(Any, sql.read_instance(model, rest)) for _, model in _OPERATION_TABLES
    )
    row.cluster, cluster.region, cluster.drill_of = cluster, region, drill_of
    row.source_name = source_cluster.name if source_cluster else None
    row.now, row.can_free_capacity, row.open_operation_kind = rest
    return cast(Operation, row)


def _with_steps(rows: QuerySet[Operation]) -> QuerySet[Operation]:
    others = Cluster.objects.live().filter(
        organization=OuterRef("organization"), region=OuterRef("cluster__region"), lifecycle=Lifecycle.RUNNING
    )
    return (
        rows.select_related("cluster__region")
        .annotate(source_name=F("cluster__drill_of__cluster__name"))
        .annotate(now=Now(), can_free_capacity=Exists(others.exclude(pk=OuterRef("cluster"))))
        .annotate(open_operation_kind=open_operation_field("kind", "cluster"))
        .prefetch_related("steps")
    )


def _step_detail(step: OperationStep, now: datetime, word: Callable[[str], str]) -> StepDetail:
    end = step.finished_at or now
    kind = StepKind(step.kind)
    return StepDetail(
        kind=kind,
        title=declaration_of_step(kind).title,
        state=StepState(step.state),
        waits_for=word(step.waits_for),
        started_at=step.started_at,
        finished_at=step.finished_at,
        seconds=(end - step.started_at).total_seconds() if step.started_at else None,
        attempts=step.attempts,
    )


def _operation_detail(
    row: Operation,
    step_rows: Sequence[OperationStep],
    baselines: Mapping[StepKind, verdicts.Baseline | None],
    *,
    word: Callable[[str], str] = without_notes,
) -> OperationDetail:
    annotated: Any = row  # the annotations are invisible to the type checker
    now: datetime = annotated.now
    steps = [_step_detail(step, now, word) for step in step_rows]
    state, kind = OperationState(row.state), OperationKind(row.kind)
    current = next((step for step in steps if step.state in (StepState.RUNNING, StepState.FAILED)), None)
    finished = sum(step.state in PASSED_STEPS for step in steps)
    running_seconds = (current.seconds or 0.0) if current else (now - row.created_at).total_seconds()
    baseline = baselines.get(current.kind) if current else verdicts.Baseline(median=1.0, p95=10.0)
    return OperationDetail(
        id=row.pk,
        cluster_id=row.cluster_id,
        cluster_name=annotated.source_name or row.cluster.name,
        is_cluster_gone=row.cluster.deleted_at is not None,
        drill_of=row.cluster.drill_of_id,
        kind=kind,
        changes=row.changes,
        deletion_report=row.deletion_report,
        state=state,
        verdict=verdicts.evaluate(
            state,
            step_seconds=running_seconds,
            baseline=baseline,
            error_code=row.error_code,
            attempts=current.counted_attempts if current else 0,
            can_free_capacity=annotated.can_free_capacity,
        ),
        percent=100
        if state is OperationState.SUCCEEDED
        else verdicts.percent_done(
            # Skipped steps do not count towards progress.
            [None if step.state is StepState.SKIPPED else baselines.get(step.kind) for step in steps],
            finished=finished,
            # Time in the queue is no progress.
            step_seconds=running_seconds if current else 0.0,
        ),
        waits_for=word(_waits_for(row, current)),
        spec_generation=row.spec_generation,
        actor_kind=row.actor_kind,
        actor_label=row.actor_label,
        created_at=row.created_at,
        started_at=row.started_at,
        finished_at=row.finished_at,
        deadline_at=row.deadline_at if state in OPEN_STATES else None,
        error_code=row.error_code,
        error_message=word(row.error_message),
        attempts=row.attempts,
        steps=steps,
        situation=operation_situation_of(row, step_rows),
        cluster_situation=situation_of(row.cluster, now=now, operation_kind=annotated.open_operation_kind),
    )


def _waits_for(row: Operation, current: StepDetail | None) -> str:
    if current is not None:
        return current.waits_for
    return (row.error_message or "Waiting for Flowplane to process this operation.") if row.state in OPEN_STATES else ""
