"""The set-up of SCIM: its address, its tokens, and the users who have no access."""

from __future__ import annotations

from functools import partial
from itertools import chain
from uuid import UUID

from django import forms
from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from console.forms.limits import NewMemberLimitsForm
from console.labels import label_for
from console.views.common import call_and_redirect, call_service, no_store, organization_page, status_of
from provisioning.selectors import cluster_names
from tenants.actor import Actor
from tenants.limits import Limits
from tenants.paging import Page, slice_newest_first
from tenants.roles import Role
from tenants.services.federation import scim_tokens
from tenants.services.federation.scim_users import users_of
from tenants.services.federation.warnings import warn_of_tokens
from tenants.verified_domains import verified_domains


class ScimTokenForm(NewMemberLimitsForm):
    """A token's settings."""

    name = forms.CharField(label="Name")
    role = forms.ChoiceField(
        label="Role of new members",
        choices=[(it.value, label_for(it).text) for it in Role if it is not Role.OWNER],
        initial=Role.VIEWER.value,
    )


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def overview(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Show the set-up. On POST, create a token and show it once."""
    tokens = scim_tokens.tokens_of(actor)
    form = _new_token_form(actor, request.POST or None)
    create = partial(scim_tokens.create_token, actor=actor)
    created = call_service(form, partial(create, **form.cleaned_data)) if form.is_valid() else None
    outside = slice_newest_first(users_of(actor).filter(is_member=False), Page(cursor=request.GET.get("cursor", "")))
    context = {
        "form": _new_token_form(actor, None) if created else form,
        "secret": created[1] if created else "",
        "tokens": tokens,
        "warnings": list(dict.fromkeys(chain.from_iterable(warn_of_tokens(list(tokens)).values()))),
        "base_url": f"{settings.PUBLIC_URL}/scim/v2",
        "domains": verified_domains(actor.organization),
        "outside": outside.items,
        "next_cursor": outside.next_cursor,
    }
    return render(request, "console/scim.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def token(request: HttpRequest, actor: Actor, scim_token_id: UUID) -> HttpResponse:
    """Show a token's settings. On POST, change them."""
    row = scim_tokens.get_token(actor, scim_token_id)
    form = ScimTokenForm(
        request.POST or None,
        initial={"name": row.name, "role": row.role},
        clusters=cluster_names(actor),
        limits=Limits.from_json(row.limits),
    )
    update = partial(scim_tokens.update_token, actor=actor, token_id=row.pk)
    if form.is_valid() and call_service(form, partial(update, **form.cleaned_data)) is not None:
        messages.success(request, "Saved.")
        return redirect("console:scim")
    return render(request, "console/scim_token.html", {"form": form, "token": row}, status=status_of(form))


@require_POST
@organization_page
def token_revoke(request: HttpRequest, actor: Actor, scim_token_id: UUID) -> HttpResponse:
    """Revoke a token."""
    revoke = partial(scim_tokens.revoke_token, actor=actor, token_id=scim_tokens.get_token(actor, scim_token_id).pk)
    return call_and_redirect(request, revoke, "Token revoked.", "console:scim")


def _new_token_form(actor: Actor, data: QueryDict | None) -> ScimTokenForm:
    limits = scim_tokens.limits_for_new_token(actor)
    if limits is None and not scim_tokens.tokens_of(actor).exists():
        # A directory sends a user before the user's groups, so a first token proposes no cluster.
        limits = Limits(frozenset(), frozenset())
    return ScimTokenForm(data, clusters=cluster_names(actor), limits=limits)
