"""The pages of an organization's webhooks."""

from __future__ import annotations

from functools import partial
from typing import Any
from uuid import UUID

from django import forms
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.urls import path
from django.views.decorators.http import require_http_methods, require_POST

from console.forms.headers import HeadersField
from console.forms.names import name_field
from console.views.common import call_and_redirect, call_service, no_store, organization_page, status_of
from tenants.actor import Actor
from tenants.paging import Page, parse_page
from tenants.roles import Permission
from tenants.services.webhooks import subscriptions
from tenants.services.webhooks.outbox import Event


class OrganizationWebhookForm(forms.Form):
    """A new webhook."""

    name = name_field(placeholder="on-call")
    kind = forms.ChoiceField(label="Format", choices=subscriptions.KINDS, required=False)
    url = forms.CharField(
        label="URL",
        help_text="A public HTTPS address. Its path is not shown again. "
        "PagerDuty has https://events.pagerduty.com and https://events.eu.pagerduty.com.",
    )
    routing_key = forms.CharField(
        required=False,
        help_text="Only for PagerDuty: the key of an Events API v2 integration. It is not shown again.",
        widget=forms.PasswordInput(attrs={"autocomplete": "new-password"}),
    )
    headers = HeadersField()
    events = forms.MultipleChoiceField(
        choices=[(it.value, it.replace(".", " ").capitalize()) for it in Event],
        widget=forms.CheckboxSelectMultiple,
        error_messages={"required": "Select at least one event."},
    )

    def read_given(self) -> dict[str, Any]:
        """Return the fields that are filled in."""
        given = {name: value for name, value in self.cleaned_data.items() if value not in ("", {})}
        return {"headers": {}} | given if given.pop("removes_headers", False) else given


class OrganizationWebhookChangeForm(OrganizationWebhookForm):
    """Changes to a webhook."""

    url = forms.CharField(label="New URL", required=False, help_text="Leave empty to keep the current one.")
    removes_headers = forms.BooleanField(label="Remove the stored headers", required=False)
    is_paused = forms.BooleanField(
        label="Paused", required=False, help_text="Messages wait while the webhook is paused."
    )


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def webhook_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the webhooks. On POST, create one and show its secret."""
    rows, form = subscriptions.list_webhooks(actor, Page()), OrganizationWebhookForm(request.POST or None)
    create = partial(subscriptions.create_webhook, actor=actor)
    if form.is_valid() and (created := call_service(form, partial(create, **form.read_given()))):
        if created[0].kind != "webhook":
            messages.success(request, "Webhook created. Send a test to check it.")
            return redirect("console:webhook", created[0].pk)
        return _show_secret(request, *created)
    context = {"webhooks": rows, "form": form, "may_write": Permission.WEBHOOKS_WRITE in actor.permissions}
    return render(request, "console/webhooks/list.html", context, status=status_of(form))


@require_http_methods(["GET", "POST"])
@organization_page
def webhook_page(request: HttpRequest, actor: Actor, hook_id: UUID) -> HttpResponse:
    """Show a webhook's deliveries. On POST, change it."""
    webhook = subscriptions.get_webhook(actor, hook_id)
    initial = {name: getattr(webhook, name) for name in ("name", "events", "is_paused")}
    form = OrganizationWebhookChangeForm(request.POST or None, initial=initial)
    del form.fields["kind"]
    if webhook.kind != "pagerduty":
        del form.fields["routing_key"]
    if webhook.header_names:
        form.fields["headers"].help_text = f"Leave empty to keep {', '.join(webhook.header_names)}."
    else:
        del form.fields["removes_headers"]
    if form.is_valid():
        fields = form.read_given()
        if call_service(form, partial(subscriptions.update_webhook, actor=actor, webhook_id=hook_id, **fields)):
            messages.success(request, "Webhook saved.")
            return redirect("console:webhook", hook_id)
    deliveries = subscriptions.list_deliveries(actor, hook_id, parse_page("", request.GET.get("cursor", "")))
    context = {
        "webhook": webhook,
        "format": subscriptions.KINDS[webhook.kind],
        "deliveries": deliveries,
        "has_pending": any(it.due_at for it in deliveries) and not webhook.is_paused,
        "next_cursor": deliveries.next_cursor,
        "form": form,
        "may_write": Permission.WEBHOOKS_WRITE in actor.permissions,
    }
    return render(request, "console/webhooks/webhook.html", context, status=status_of(form))


@require_POST
@organization_page
def webhook_test(request: HttpRequest, actor: Actor, hook_id: UUID) -> HttpResponse:
    """Queue a test."""
    subscriptions.get_webhook(actor, hook_id)
    send = partial(subscriptions.send_test, actor=actor, webhook_id=hook_id)
    return call_and_redirect(request, send, "Test queued.", "console:webhook", hook_id)


@require_http_methods(["GET", "POST"])
@no_store
@organization_page
def webhook_rotate(request: HttpRequest, actor: Actor, hook_id: UUID) -> HttpResponse:
    """Ask for confirmation, then show a new secret. Reloading that page asks again."""
    webhook = subscriptions.get_webhook(actor, hook_id)
    rotation = str(webhook.overlap_ends_at or "")
    if request.method == "POST" and request.POST.get("rotation", "") == rotation:
        return _show_secret(request, *subscriptions.rotate_secret(actor=actor, webhook_id=hook_id))
    return render(request, "console/webhooks/rotate.html", {"webhook": webhook, "rotation": rotation})


@require_http_methods(["GET", "POST"])
@organization_page
def webhook_delete(request: HttpRequest, actor: Actor, hook_id: UUID) -> HttpResponse:
    """Ask for confirmation, then delete a webhook."""
    webhook = subscriptions.get_webhook(actor, hook_id)
    if request.method == "GET":
        return render(request, "console/webhooks/delete.html", {"webhook": webhook})
    delete = partial(subscriptions.delete_webhook, actor=actor, webhook_id=hook_id)
    return call_and_redirect(request, delete, "Webhook deleted.", "console:webhooks")


def _show_secret(request: HttpRequest, webhook: Any, secret: str) -> HttpResponse:
    return render(request, "console/webhooks/secret.html", {"webhook": webhook, "secret": secret})


urlpatterns = [
    path("webhooks", webhook_list, name="webhooks"),
    path("webhooks/<uuid:hook_id>", webhook_page, name="webhook"),
    path("webhooks/<uuid:hook_id>/test", webhook_test, name="webhook_test"),
    path("webhooks/<uuid:hook_id>/rotate-secret", webhook_rotate, name="webhook_rotate"),
    path("webhooks/<uuid:hook_id>/delete", webhook_delete, name="webhook_delete"),
]
