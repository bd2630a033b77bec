"""The limit of free organizations for each account. Without it, every limit of the free plan could be multiplied."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from uuid import UUID

from django.conf import settings

from common.errors import EntitlementExceeded
from tenants.actor import Actor
from tenants.models import User

# Counts a user's organizations on the free plan. `tenants` knows no plans, so the caller supplies it.
CountFree = Callable[[UUID], int]


@contextmanager
def within_ownership_limit(actor: Actor, user_id: UUID, count_free: CountFree) -> Iterator[None]:
    """Lock a user whom the block makes an owner. The caller's transaction takes the block back after an error.

    Raises:
        EntitlementExceeded: the user has got one free organization too many.
    """
    user = User.objects.select_for_update(no_key=True).get(pk=user_id)
    limit = settings.FREE_ORGANIZATIONS if user.max_free_organizations is None else user.max_free_organizations
    used = count_free(user_id)
    yield
    if count_free(user_id) <= max(limit, used):
        return
    advice = "Ask an operator for a larger plan or a higher limit."
    if str(user_id) != actor.principal_id:
        raise EntitlementExceeded(f"This member cannot own another organization on the free plan. {advice}")
    raise EntitlementExceeded(
        f"Your account has reached its limit of organizations on the free plan, which is {limit}. Those that you have "
        f"created and handed over count too. {advice}",
        limit=limit,
        used=used,
    )
