"""The bell's count and list, which each page loads later, and the same list as a page."""

from __future__ import annotations

from typing import Any

from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from console.navigation import organization_url
from console.notifications.sources import notifications_for
from console.views.common import organization_page
from provisioning.selectors.alerts import list_alert_mail_choices
from tenants import selectors, services
from tenants.actor import Actor, PrincipalKind
from tenants.auth import known_memberships
from tenants.roles import Permission


@require_GET
@organization_page
def notification_list(request: HttpRequest, actor: Actor) -> HttpResponse:
    """List the notifications. The bell takes the list or only the count from this."""
    if "HX-Request" in request.headers:
        return render(request, "console/notifications/refresh.html", _context(request, actor))
    context = _context(request, actor)
    if Permission.WORKFLOWS_READ in actor.permissions and actor.kind is PrincipalKind.PERSON:
        context["mail_choices"] = list_alert_mail_choices(actor)
    return render(request, "console/notifications/page.html", context)


@require_POST
@organization_page
def notifications_read(request: HttpRequest, actor: Actor) -> HttpResponse:
    """Mark those as read that the list has shown. One that has arrived since stays unread."""
    shown = request.POST.getlist("shown")
    ids = [it.id for it in notifications_for(actor) if str(it.id) in shown]
    services.mark_notifications_read(actor=actor, notification_ids=ids)
    if "HX-Request" in request.headers:
        return render(request, "console/notifications/refresh.html", _context(request, actor))
    return redirect(organization_url(actor, "notifications"))


def _context(request: HttpRequest, actor: Actor) -> dict[str, Any]:
    read = selectors.read_notifications(actor, known_memberships(request))
    entries = [(it, it.id not in read) for it in notifications_for(actor)]
    return {
        "notifications": entries,
        "unread_count": sum(is_unread for _, is_unread in entries),
        "organization_id": actor.organization,
    }
