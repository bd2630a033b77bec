"""The audit trail: one event for each change, in the transaction of the change."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db.models import Model
from django.db.models.functions import Now

from tenants.actor import Actor
from tenants.models import AuditEvent

Changes = Mapping[str, Sequence[Any]]


def record(actor: Actor, *, action: str, target: Model, changes: Changes | None = None) -> AuditEvent:
    """Record an audit event. One statement; call it inside the change's transaction.

    The event belongs to the target's organization, or else to the actor's. If neither has one, the event concerns
    the user's own account.

    Args:
        action: a noun and a past-tense verb, such as `cluster.created`.
        changes: field name -> (before, after). Never a secret, never workflow data.
    """
    event = _build_event(actor, action, changes, **_identify(actor, target))
    event.save(force_insert=True)
    return event


def record_once(actor: Actor, *, action: str, target: Model, changes: Changes, within: timedelta) -> None:
    """Record an event like `record`, unless the actor has caused an equal one `within` this time."""
    event = _build_event(actor, action, changes, **_identify(actor, target))
    names = ("organization_id", "actor_kind", "actor_id", "source_address", "action", "target_id", "changes")
    if not AuditEvent.objects.filter(at__gt=Now() - within, **{it: getattr(event, it) for it in names}).exists():
        event.save(force_insert=True)


def record_reported(target: Model, reports: Mapping[UUID, tuple[Actor, str, Changes]]) -> None:
    """Record events like `record` for changes made elsewhere, unless the trail has their ids. One statement."""
    events = [
        _build_event(actor, action, changes, id=event_id, **_identify(actor, target))
        for event_id, (actor, action, changes) in reports.items()
    ]
    # With equal times, the trail would lose their order.
    for position, event in enumerate(events):
        event.at = Now() + timedelta(microseconds=position)
    AuditEvent.objects.bulk_create(events, ignore_conflicts=True)


def record_each(actor: Actor, *, action: str, changes: Mapping[Model, Changes]) -> None:
    """Record an event like `record` for each of many targets. One statement."""
    AuditEvent.objects.bulk_create(
        _build_event(actor, action, changed, **_identify(actor, target)) for target, changed in changes.items()
    )


def record_about(
    actor: Actor,
    *,
    action: str,
    target_kind: str,
    target_id: str,
    organization_id: UUID | None = None,
    changes: Changes | None = None,
) -> None:
    """Record an event like `record`, for a target that is not a database row, such as a backup file."""
    target = {"target_kind": target_kind, "target_id": target_id, "organization_id": organization_id}
    _build_event(actor, action, changes, **target).save(force_insert=True)


def _identify(actor: Actor, target: Model) -> dict[str, Any]:
    organization_id = _organization_of(target) or actor.organization_id
    return {"target_kind": kind_of(target), "target_id": str(target.pk), "organization_id": organization_id}


def _build_event(actor: Actor, action: str, changes: Changes | None, **target: Any) -> AuditEvent:
    return AuditEvent(
        actor_kind=actor.kind.value,
        actor_id=actor.principal_id,
        actor_label=actor.label,
        source_address=actor.source_address,
        request_id=actor.request_id,
        action=action,
        changes={field: [_to_json(value) for value in pair] for field, pair in (changes or {}).items()},
        **target,
    )


def kind_of(row: Model) -> str:
    """Return a model's name in audit events. It follows the table, so renaming the class changes no event."""
    return row._meta.db_table.removeprefix(f"{row._meta.app_label}_")


def key_of(row: Model, field_name: str) -> str:
    """Return a field's key in recorded changes. It follows the column, so renaming the field changes no record."""
    columns = {field.name: field.db_column.removesuffix("_id") for field in row._meta.fields if field.db_column}
    return columns.get(field_name, field_name)


def _organization_of(target: Model) -> UUID | None:
    if target._meta.label == "tenants.Organization":
        organization_id: UUID | None = target.pk
    else:
        organization_id = getattr(target, "organization_id", None)
    return organization_id


def _to_json(value: Any) -> Any:
    """Convert a value for JSON. Integers and booleans are kept, collections become lists, and the rest strings."""
    if value is None or isinstance(value, (bool, int)):
        return value
    if isinstance(value, (list, tuple, set, frozenset)):
        return sorted(str(item) for item in value)
    return value.isoformat() if hasattr(value, "isoformat") else str(value)
