"""A cluster's alerts: their history, the member's own mails, the webhooks, and their deliveries."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows import editing
from console.workflows.integrations.alert_forms import FORMS, REASONS, find_form
from console.workflows.page import Json, ViewPage, find_item, view_page
from console.workflows.probes import render_with_probe
from flowplane_shared.notices import SERVICES
from provisioning import selectors, services
from provisioning.errors import ViewUnavailable
from provisioning.workflows.earlier_releases import channels_refusal
from tenants.roles import Permission

_MESSAGES = {
    "alert.opened": "Alert opened",
    "alert.closed": "Alert closed",
    "webhook.test": "Test",
    "webhook.test_ended": "Test resolved",
}
_DELIVERIES_PER_PAGE = 20


@require_GET
@view_page()
def alert_history(page: ViewPage) -> HttpResponse:
    """List the alerts, newest first."""
    found = page.query_part("alerts", cursor=page.request.GET.get("cursor"))
    return page.render_list("alert_history", {"found": found}, found)


@require_GET
@view_page()
def alert_list(page: ViewPage) -> HttpResponse:
    """Show the channels. Mails can be turned off while the view has no answer."""
    context: Json = {"is_subscribed": selectors.gets_alert_mails(page.actor, page.cluster.row.pk)}
    try:
        context |= _query_all(page)
    except ViewUnavailable as error:
        context["problem"] = error.message
    return render_with_probe(page, "alerts", context)


@require_POST
@view_page()
def mails(page: ViewPage) -> HttpResponse:
    """Turn the member's own mails on or off."""
    is_subscribed = page.request.POST.get("is_subscribed") == "true"
    services.set_alert_mails(actor=page.actor, cluster_id=page.cluster.row.pk, is_subscribed=is_subscribed)
    if "from_account" in page.request.POST:
        return redirect("console:notifications")
    return redirect(page.url("alerts"))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_new(page: ViewPage) -> HttpResponse:
    """Create a channel, and show its probe. A plain webhook's secret is shown once."""
    if (kind := page.request.GET.get("to", "webhook")) not in FORMS:
        raise NotFound("There is no such kind of alert channel.")
    data = page.request.POST if page.request.method == "POST" else None
    form = FORMS[kind](data, initial={"name": page.cluster.row.name, "url": FORMS[kind].default_url})
    if form.is_valid():
        # An engine before 1.7.0 refuses even an empty `headers`, and any `kind`.
        body = {name: it for name, it in form.as_request().items() if it}
        try:
            webhook = page.change("create_webhook", body=body if kind == "webhook" else body | {"kind": kind})
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return page.render("webhook_secret", {"webhook": webhook})
    return page.render("webhook_new", {"form": form}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_edit(page: ViewPage, webhook_id: str) -> HttpResponse:
    """Change a webhook."""
    webhook = page.query("webhooks", webhook_id)
    return editing.edit(page, "webhook", webhook, find_form(webhook), webhook["origin"])


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_pause(page: ViewPage, webhook_id: str) -> HttpResponse:
    """Pause or resume a webhook."""
    return editing.set_paused(page, "webhook", webhook_id)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_rotate(page: ViewPage, webhook_id: str) -> HttpResponse:
    """Replace a webhook's signing secret."""
    webhook = page.query("webhooks", webhook_id)
    return editing.rotate_secret(page, "webhook", webhook, webhook["origin"])


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_delete(page: ViewPage, webhook_id: str) -> HttpResponse:
    """Confirm the deletion of a webhook."""
    if page.request.method == "POST":
        page.change("delete_webhook", webhook_id)
        messages.success(page.request, "The channel was deleted.")
        return redirect(page.url("alerts"))
    webhook = find_item(page.query("webhooks")["items"], webhook_id, "webhook")
    return page.render("webhook_delete", {"webhook": webhook})


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def webhook_test(page: ViewPage, webhook_id: str) -> HttpResponse:
    """Send a test."""
    page.change("test_webhook", webhook_id)
    return redirect(f"{page.url('alerts')}#deliveries")


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def replay(page: ViewPage, delivery_id: int) -> HttpResponse:
    """Send a delivery's message again."""
    page.change("replay_delivery", delivery_id)
    return redirect(f"{page.url('alerts')}#deliveries")


def _query_all(page: ViewPage) -> Json:
    webhooks, query = page.query("webhooks")["items"], page.request.GET
    for webhook in webhooks:
        webhook["title"] = find_form(webhook).title
        webhook["reasons"] = [REASONS.get(reason, reason) for reason in webhook["reasons"]]
    names = {webhook["id"]: f"{webhook['name']} ({webhook['title']})" for webhook in webhooks}
    paused = {webhook["id"] for webhook in webhooks if webhook.get("is_paused")}
    wanted = {name: query.get(name) for name in ("webhook", "state", "cursor")}
    deliveries = page.query_part("deliveries", limit=str(_DELIVERIES_PER_PAGE), **wanted)
    for row in deliveries["items"]:
        row["is_paused"] = row["webhook_id"] in paused
        row |= {"webhook_name": names.get(row["webhook_id"], ""), "title": _MESSAGES.get(row["type"], row["type"])}
    offered = {} if channels_refusal(page.cluster) else SERVICES
    return {"webhooks": webhooks, "services": offered, "deliveries": deliveries}
