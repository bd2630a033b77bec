"""The outside events that a cluster has received."""

from __future__ import annotations

import json

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.samples import EVENT_REQUEST
from console.workflows.page import ViewPage, view_page
from console.workflows.search import Filter, read_search
from console.workflows.values import present_value
from provisioning.errors import NoView
from tenants.roles import Permission


@require_GET
@view_page()
def received_events(page: ViewPage) -> HttpResponse:
    """List the events, the newest first."""
    try:
        types = page.query("event-types")["items"]
    except NoView as error:
        return page.render("monitors/events", {"problem": error.message})
    # A subject is usually a business key.
    may_see_subjects = Permission.VARIABLES_READ in page.actor.permissions
    filters = [
        *([Filter("subject", "subject", example="A-1003")] if may_see_subjects else []),
        Filter("type", "type", {it: it for it in sorted(it["type"] for it in types)}),
        Filter("source", "source", {it: it for it in sorted(it["source"] for it in types)}),
    ]
    search = read_search(page, filters, "Subject, or type: and a type" if may_see_subjects else "Type")
    wanted = {name: value.strip() for name, value in search.values.items()}
    found = page.query_part("events", **wanted, cursor=page.request.GET.get("cursor"))
    for event in found["items"]:
        if event.get("data") is not None:
            event["content"] = present_value({"value": json.dumps(event["data"], ensure_ascii=False)})
    context = {
        "found": found,
        "wanted": wanted,
        "types": sorted({it["type"] for it in types}),
        "search": search,
        "event_request": EVENT_REQUEST,
    }
    return page.render_list("monitors/events", context, found)
