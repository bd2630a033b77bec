"""Takes a visitor's choice of plan through the sign-up, and to the checkout of the first organization."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps

from django.http import HttpRequest, HttpResponse, QueryDict
from django.urls import reverse

from provisioning.services import checkout
from tenants.actor import Actor
from tenants.auth import actor_of, sign_up


def remember_at_sign_up(request: HttpRequest, actor: Actor) -> None:
    """Keep the plan of a visitor who is signing up on the way to its checkout."""
    path, _, query = sign_up.target_of(request).partition("?")
    if path == reverse("console:plan_change"):
        checkout.remember_choice(actor=actor, plan=QueryDict(query).get("plan", ""))


def remembering_plan(view: Callable[[HttpRequest], HttpResponse]) -> Callable[[HttpRequest], HttpResponse]:
    """Decorate the checkout, which sends a user without an organization away to create one."""

    @wraps(view)
    def wrapper(request: HttpRequest) -> HttpResponse:
        response = view(request)
        if response.get("Location") == reverse("console:organization_new"):
            checkout.remember_choice(actor=actor_of(request), plan=request.GET.get("plan", ""))
        return response

    return wrapper


def route_through_checkout(actor: Actor, page: str) -> str:
    """Return a new organization's first address: this page, or the checkout of a chosen plan that leads on to it."""
    plan = checkout.take_choice(actor=actor)
    return reverse("console:plan_change", query={"plan": plan, "next": page}) if plan else page
