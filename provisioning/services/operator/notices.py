"""Operators draft, publish, update and delete service notices. The clock process sends their mail."""

from __future__ import annotations

from typing import Any
from uuid import UUID, uuid4

from django.db import transaction
from django.db.models import Q
from django.db.models.functions import Now

from common.errors import Conflict, InvalidRequest, NotFound
from provisioning.domain.notices import MAX_OPEN_NOTICES, MAX_TEXT_LENGTH, MAX_UPDATE_LENGTH, MAX_UPDATES
from provisioning.models import Announcement, Region
from tenants import audit
from tenants.actor import Actor
from tenants.db_time import database_now
from tenants.naming import clean_line
from tenants.roles import OperatorRole

_ROLES = (OperatorRole.SUPPORT, OperatorRole.FLEET)
# The calendar's last day would overflow in a reader's time zone, on every page.
_YEARS = range(2000, 3000)


def apply_fields(row: Announcement, fields: dict[str, Any]) -> audit.Changes:
    """Check and set a notice's kind, text, regions and times without saving it, and return what changes."""
    if "text" in fields:
        fields = fields | {"text": clean_line(fields["text"], field="text", max_length=MAX_TEXT_LENGTH)}
    if "regions" in fields:
        fields = fields | {"regions": sorted(set(fields["regions"]))}
        if unknown := set(fields["regions"]) - {*row.regions, *Region.objects.values_list("pk", flat=True)}:
            raise InvalidRequest(f"There is no region “{min(unknown)}”.", field="regions")
        if fields["regions"] != row.regions:
            _require_no_disclosure(fields["regions"])
            row.is_private = _has_reserved(fields["regions"])
    for name in ("starts_at", "ends_at"):
        if fields.get(name) and fields[name].year not in _YEARS:
            raise InvalidRequest(f"Give a year from {_YEARS[0]} to {_YEARS[-1]}.", field=name)
    changes = {name: (getattr(row, name), value) for name, value in fields.items() if getattr(row, name) != value}
    for name, value in fields.items():
        setattr(row, name, value)
    row.starts_at = row.starts_at or row.published_at
    if row.starts_at and row.ends_at and row.ends_at < row.starts_at:
        raise InvalidRequest("The notice would end before it starts.", field="ends_at")
    still_open = Announcement.objects.filter(Q(is_draft=True) | ~Q(ends_at__lte=Now()))
    if row._state.adding and still_open.count() >= MAX_OPEN_NOTICES:
        raise Conflict(f"There are {MAX_OPEN_NOTICES} drafts and current notices. Delete or end one first.")
    return changes


def _has_reserved(slugs: list[str]) -> bool:
    return Region.objects.filter(pk__in=slugs).exclude(reserved_for=[]).exists()


def _require_no_disclosure(slugs: list[str]) -> None:
    """Refuse to name a reserved region to the users of another region."""
    if len(slugs) > 1 and (reserved := Region.objects.filter(pk__in=slugs).exclude(reserved_for=[]).first()):
        raise InvalidRequest(
            f"The region “{reserved.pk}” is reserved, so give it a notice of its own.", field="regions"
        )


@transaction.atomic
def draft_notice(*, actor: Actor, **fields: Any) -> Announcement:
    """Create a notice that only operators see."""
    actor.require_role(*_ROLES)
    row = Announcement(is_draft=True)
    return _save_and_record(actor, row, "operator.announcement.added", apply_fields(row, fields))


@transaction.atomic
def change_notice(*, actor: Actor, notice_id: UUID, **fields: Any) -> Announcement:
    """Edit a draft, or correct a published notice without mail."""
    row = _lock(actor, notice_id)
    return _save_and_record(actor, row, "operator.announcement.changed", apply_fields(row, fields))


@transaction.atomic
def publish_notice(*, actor: Actor, notice_id: UUID, sends_mail: bool = True) -> Announcement:
    """Show a notice to the affected teams and the public."""
    row, now = _lock(actor, notice_id), database_now()
    if row.published_at:
        raise Conflict("This notice is published already. Post an update instead.")
    if row.starts_at is None and row.ends_at and row.ends_at < now:
        raise Conflict("This notice has already ended. Correct its end, or give it a start.")
    _require_no_disclosure(row.regions)
    row.is_draft, row.published_at = False, now
    row.is_private = _has_reserved(row.regions)
    row.starts_at = row.starts_at or now
    row.mailings += sends_mail
    changes = {"text": (None, row.text), "regions": (None, row.regions), "sends_mail": (None, sends_mail)}
    return _save_and_record(actor, row, "operator.announcement.published", changes)


@transaction.atomic
def post_update(
    *, actor: Actor, notice_id: UUID, text: str, ends_notice: bool = False, sends_mail: bool = True
) -> Announcement:
    """Add news to a published notice, also after its end."""
    row, now = _lock(actor, notice_id), database_now()
    text = clean_line(text, field="text", max_length=MAX_UPDATE_LENGTH)
    if not row.published_at:
        raise Conflict("This notice is not published. Edit its text instead.")
    if row.updates and row.updates[0]["text"] == text:  # a form that was sent twice must not mail twice
        raise Conflict("The latest update says this already.", field="text")
    if len(row.updates) >= MAX_UPDATES:
        raise Conflict(f"A notice has at most {MAX_UPDATES} updates. Delete one first.")
    row.updates.insert(0, {"id": str(uuid4()), "at": now.isoformat(), "text": text})
    if ends_notice:
        row.starts_at, row.ends_at = min(now, row.starts_at or now), min(now, row.ends_at or now)
    row.mailings += sends_mail
    changes = {"text": (None, text), "ends_notice": (None, ends_notice), "sends_mail": (None, sends_mail)}
    return _save_and_record(actor, row, "operator.announcement.updated", changes)


@transaction.atomic
def correct_update(*, actor: Actor, notice_id: UUID, update_id: UUID, text: str = "") -> Announcement:
    """Replace an update's text, or delete the update if there is none. Nobody is mailed."""
    row = _lock(actor, notice_id)
    update = find_update(row, update_id)
    before, update["text"] = update["text"], text and clean_line(text, field="text", max_length=MAX_UPDATE_LENGTH)
    row.updates = [it for it in row.updates if it["text"]]
    return _save_and_record(actor, row, "operator.announcement.changed", {"update": (before, update["text"])})


@transaction.atomic
def delete_notice(*, actor: Actor, notice_id: UUID) -> Announcement:
    """Delete a notice. Its unsent mails are dropped."""
    row = _lock(actor, notice_id)
    audit.record(actor, action="operator.announcement.removed", target=row, changes={"name": (row.text, None)})
    Announcement.objects.filter(pk=row.pk).delete()
    return row


def find_update(row: Announcement, update_id: UUID) -> dict[str, str]:
    """Return a stored update. Raises `NotFound`."""
    updates: list[dict[str, str]] = row.updates
    for update in updates:
        if update["id"] == str(update_id):
            return update
    raise NotFound("There is no such update.")


def _lock(actor: Actor, notice_id: UUID) -> Announcement:
    actor.require_role(*_ROLES)
    row = Announcement.objects.select_for_update().filter(pk=notice_id).first()
    if row is None:
        raise NotFound("There is no such service notice.")
    return row


def _save_and_record(actor: Actor, row: Announcement, action: str, changes: audit.Changes) -> Announcement:
    row.is_automatic, row.changed_at = False, database_now()
    row.save()
    audit.record(actor, action=action, target=row, changes=changes)
    return row
