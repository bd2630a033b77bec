"""Records which notifications a member has read."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db import transaction

from tenants.actor import Actor
from tenants.models import Membership

# Well above the number that is shown at once, so that one which comes back is still known.
MAX_READ_NOTIFICATIONS = 300


@transaction.atomic
def mark_notifications_read(*, actor: Actor, notification_ids: Iterable[UUID]) -> None:
    """Remember that the user has read these. It concerns nobody else, and so is not audited."""
    own = Membership.objects.for_organization(actor.organization).filter(user_id=actor.principal_id)
    earlier = own.select_for_update(no_key=True).values_list("read_notifications", flat=True).first() or []
    own.update(read_notifications=list(dict.fromkeys([*notification_ids, *earlier]))[:MAX_READ_NOTIFICATIONS])
