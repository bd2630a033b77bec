"""Helpers shared by all views: resolving the actor and showing service errors as messages.

Errors that no form or button handles become error pages in `config.web.problems`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from typing import Any, Concatenate
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.auth.decorators import login_required
from django.core.exceptions import NON_FIELD_ERRORS
from django.forms import BaseForm
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.cache import patch_cache_control

from common.errors import ControlPlaneError, NotFound, NotPermitted
from console.context import VIEW_ACTOR_KEY
from console.forms.sizes import SizeWidget
from console.size_chooser import build_chooser
from console.views.links import follow_link, follow_named
from provisioning.selectors.costs import size_offers
from provisioning.workflows.calls import Refresh, refreshing
from tenants.actor import Actor
from tenants.auth import actor_of, raise_unmet_requirement, take_slot
from tenants.errors import RequirementUnmet

type ActorView[**P] = Callable[Concatenate[HttpRequest, Actor, P], HttpResponse]
type PlainView[**P] = Callable[Concatenate[HttpRequest, P], HttpResponse]

# The status of a form that is shown again with errors.
UNPROCESSABLE = 422


def _call_as[**P](
    view: ActorView[P], request: HttpRequest, actor: Actor, /, *args: P.args, **kwargs: P.kwargs
) -> HttpResponse:
    """Call a view, and let its page's frame use the same actor. An error page is rendered outside the view's scope."""
    request.META[VIEW_ACTOR_KEY] = actor
    try:
        return view(request, actor, *args, **kwargs)
    finally:
        request.META.pop(VIEW_ACTOR_KEY, None)


def _read_refresh(request: HttpRequest) -> Refresh | None:
    """Whatever htmx reads is the page's own refresh, unless live.js says that a person has asked for it."""
    cause = request.headers.get("Request-Cause")
    if request.method != "GET" or "HX-Request" not in request.headers or cause == "input":
        return None
    return Refresh.ATTENDED if cause == "attended-refresh" else Refresh.UNATTENDED


def show_requirement(request: HttpRequest, unmet: RequirementUnmet) -> HttpResponse:
    """Return the page that says what the session lacks, with a button for the next step."""
    return render(request, "console/requirement.html", {"requirement": unmet}, status=unmet.http_status)


def user_page[**P](view: ActorView[P]) -> PlainView[P]:
    """Decorate a view that requires a signed-in user, with or without an organization."""

    @wraps(view)
    def wrapper(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        try:
            actor = actor_of(request)
            take_slot(actor)
            with refreshing(_read_refresh(request)):
                response = _call_as(view, request, actor, *args, **kwargs)
        except RequirementUnmet as unmet:
            response = show_requirement(request, unmet)
        if not response.has_header("Cache-Control"):
            patch_cache_control(response, private=True, no_cache=True)
        return response

    return login_required(wrapper)


def organization_page[**P](view: ActorView[P]) -> PlainView[P]:
    """Decorate a view that needs an organization. Users without one are redirected to create one."""

    @user_page
    @wraps(view)
    def wrapper(request: HttpRequest, actor: Actor, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        actor = follow_named(request, actor)
        if request.method == "POST" and actor.organization_id and "in_organization" not in request.POST:
            # Button views show errors instead of raising them, so resolve the organization up front.
            return _call_as(view, request, follow_link(request, actor, kwargs) or actor, *args, **kwargs)
        if actor.organization_id is None:
            if switched := follow_link(request, actor, kwargs):
                return _call_as(view, request, switched, *args, **kwargs)
            raise_unmet_requirement(request)
            return redirect("console:organization_new")
        try:
            return _call_as(view, request, actor, *args, **kwargs)
        except NotFound, NotPermitted:
            if (switched := follow_link(request, actor, kwargs)) is None:
                raise
        return _call_as(view, request, switched, *args, **kwargs)

    wrapper.is_organization_page = True  # type: ignore[attr-defined]  # read by `tenants.auth.routes`
    return wrapper


def no_store[**P](view: PlainView[P]) -> PlainView[P]:
    """Decorate a view that shows secrets, so that browsers and proxies do not store the response."""

    @wraps(view)
    def wrapper(request: HttpRequest, /, *args: P.args, **kwargs: P.kwargs) -> HttpResponse:
        response = view(request, *args, **kwargs)
        response.headers["Cache-Control"] = "no-store"
        return response

    return wrapper


def call_service[T](form: BaseForm, service: Callable[[], T]) -> T | None:
    """Call a service. If it rejects the request, add the error to the matching form field and return None."""
    try:
        return service()
    except NotFound:
        raise
    except ControlPlaneError as error:
        field = str(error.details.get("field"))
        if field in form.fields and not form[field].is_hidden:
            # Services use the REST field name, but users only see the label.
            form.add_error(
                field, error.message.replace(field, f"“{form[field].label}”") if "_" in field else error.message
            )
        else:
            form.add_error(None, error.message)
        return None


def call_and_redirect(
    request: HttpRequest, service: Callable[[], Any], success: str, page: str, *args: Any
) -> HttpResponse:
    """Call a button's service, add a success or error message, and redirect to `page`."""
    try:
        service()
    except NotFound:
        raise
    except ControlPlaneError as error:
        messages.error(request, error.message)
    else:
        messages.success(request, success)
    return redirect(page, *args)


def renew_generation(form: BaseForm, generation: int) -> None:
    """Update the generation of a rejected form, because the page now shows the user the latest state."""
    form.data = {**form.data.dict(), "generation": str(generation)} if isinstance(form.data, QueryDict) else form.data


def has_field_errors(form: BaseForm) -> bool:
    """Return whether a form's values are unusable, as opposed to refused as a whole."""
    return bool(form.errors.keys() - {NON_FIELD_ERRORS})


def status_of(form: BaseForm) -> int:
    """Return the HTTP status for a form page: 422 if the form has errors."""
    return UNPROCESSABLE if form.is_bound and form.errors else 200


def show_sizes(actor: Actor, form: BaseForm, return_to: str, resized: Any = None, **kept: Any) -> dict[str, Any]:
    """Return the context for a form's questions about the size, if it has them.

    A reader who leaves to buy a larger plan comes back to the path `return_to`, with the size and the `kept` values.
    So does one who follows a refusal's link to add a card or an address, which the checkout asks for in one flow.
    """
    widget = form.fields["plan_type"].widget if "plan_type" in form.fields else None
    if not (isinstance(widget, SizeWidget) and widget.sizes):
        return {}
    offers = size_offers(actor, widget.sizes, resized)
    chooser = build_chooser(form["plan_type"], widget.sizes, offers)
    values = {name: value for name, value in kept.items() if value}
    back = f"{return_to}?{urlencode({'size': chooser.size.slug, **values})}"
    query = {"organization": str(actor.organization), "next": back}
    plans_url = reverse("console:plan", query=query)
    checkout_url = reverse("console:plan_change", query={"plan": offers.quota.plan, **query})
    page_urls = {"plan": plans_url}
    # These pages also lift a suspension or a closure for debt, which the checkout does not.
    if not actor.suspension_reason and not actor.is_closing:
        page_urls |= {"billing_payment": checkout_url, "billing_details": checkout_url}
    return {"size_offers": offers, "chooser": chooser, "plans_url": plans_url, "page_urls": page_urls}
