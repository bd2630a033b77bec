"""The keys with which other systems send events to a cluster."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows import editing
from console.workflows.page import ViewPage, view_page
from provisioning.workflows.contract import max_length
from tenants.roles import Permission


class SenderKeyForm(forms.Form):
    """The view refuses a name that it has, so a reload creates no second key."""

    name = forms.CharField(max_length=max_length("NewSenderKey", "name"), help_text="The system that uses the key.")


@require_GET
@view_page()
def key_list(page: ViewPage) -> HttpResponse:
    """List the keys."""
    return page.render("sender_keys/list", {"keys": page.query("sender-keys")["items"]})


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def key_form(page: ViewPage, sender_key_id: str = "") -> HttpResponse:
    """Create a key and show it once, or rename one."""
    key = page.query("sender-keys", sender_key_id) if sender_key_id else None
    form = SenderKeyForm(page.request.POST if page.request.method == "POST" else None, initial=key)
    if form.is_valid():
        try:
            saved = page.change(f"{'change' if key else 'create'}_sender_key", sender_key_id, body=form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return redirect(page.url("sender_keys")) if key else page.render("sender_keys/secret", {"key": saved})
    return page.render("sender_keys/form", {"form": form, "verb": "Rename" if key else "Create"}, status_of(form))


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def key_pause(page: ViewPage, sender_key_id: str) -> HttpResponse:
    """Pause or resume a key."""
    return editing.set_paused(page, "sender_key", sender_key_id)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def key_delete(page: ViewPage, sender_key_id: str) -> HttpResponse:
    """Revoke a key, after a confirmation."""
    if page.request.method == "GET":
        return page.render("sender_keys/delete", {"key": page.query("sender-keys", sender_key_id)})
    page.change("delete_sender_key", sender_key_id)
    messages.success(page.request, "The sender key was revoked.")
    return redirect(page.url("sender_keys"))
