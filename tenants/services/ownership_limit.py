"""Who may own another organization. Without these rules, one more would evade a suspension or a free plan's limit."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from uuid import UUID

from django.conf import settings
from django.db.models import F, Func, Value

from common.errors import EntitlementExceeded
from tenants.actor import Actor
from tenants.errors import BeingClosed, InvalidMember, OrganizationSuspended
from tenants.models import Membership, User
from tenants.roles import Role

# Counts a user's organizations on the free plan. `tenants` knows no plans, so the caller supplies it.
CountFree = Callable[[UUID], int]


def set_managers_barred(organization_id: UUID, *, is_barred: bool, spares_admins: bool = False) -> None:
    """Keep a locked organization's owner and admins from owning another, or end that. Needs the system role."""
    if is_barred:
        roles = (Role.OWNER,) if spares_admins else (Role.OWNER, Role.ADMIN)
        managers = Membership.objects.for_organization(organization_id).filter(role__in=roles)
        users = User.objects.filter(pk__in=managers.values("user"))
        users = users.exclude(suspended_organization_ids__contains=[organization_id])
    else:
        users = User.objects.filter(suspended_organization_ids__contains=[organization_id])
    function = "array_append" if is_barred else "array_remove"
    users.update(
        suspended_organization_ids=Func(F("suspended_organization_ids"), Value(organization_id), function=function)
    )


def free_limit_of(user: User) -> int:
    """Return how many organizations on the free plan a user may own."""
    return settings.FREE_ORGANIZATIONS if user.max_free_organizations is None else user.max_free_organizations


@contextmanager
def within_ownership_limit(actor: Actor, user_id: UUID, count_free: CountFree) -> Iterator[None]:
    """Lock a user whom the block makes an owner. The caller's transaction takes the block back after an error.

    Raises:
        EntitlementExceeded: the user has got one free organization too many.
        OrganizationSuspended, InvalidMember: a suspension bars the actor, or the other user.
    """
    user = User.objects.select_for_update(no_key=True).get(pk=user_id)
    if user.suspended_organization_ids or user.closes_at:
        if str(user_id) != actor.principal_id:
            raise InvalidMember("This member cannot become an owner now. They can ask an operator.", field="member_id")
        if user.closes_at:
            raise BeingClosed.of("account")
        raise OrganizationSuspended(
            "You cannot create an organization while one that you have managed is suspended. Pay what it owes, if "
            "anything, or ask an operator."
        )
    limit = free_limit_of(user)
    used = count_free(user_id)
    yield
    if count_free(user_id) <= max(limit, used):
        return
    advice = "See the page “Plan” for a larger plan, or ask an operator for a higher limit."
    if str(user_id) != actor.principal_id:
        raise EntitlementExceeded(f"This member cannot own another organization on the free plan. {advice}")
    raise EntitlementExceeded(
        f"Your account has reached its limit of organizations on the free plan, which is {limit}. Those that you have "
        f"created and handed over count too. {advice}",
        limit=limit,
        used=used,
    )
