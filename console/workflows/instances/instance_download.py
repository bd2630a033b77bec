"""The list of instances, and an instance's variables, as files."""

from __future__ import annotations

from django.http import HttpResponse
from django.utils import timezone
from django.views.decorators.http import require_GET

from common.errors import InvalidRequest
from console.context import reader_zone
from console.workflows.instances.filters import InstanceFilterForm
from console.workflows.page import ViewPage, read_key, view_page
from provisioning.workflows.download import download_instances
from provisioning.workflows.variables import read_value, read_variables


@require_GET
@view_page()
def instances_csv(page: ViewPage) -> HttpResponse:
    """Send all instances that match the list's filter, with its columns."""
    form = InstanceFilterForm(page.request.GET, ("column",), zone=reader_zone(page.request))
    if form.problem:
        raise InvalidRequest(form.problem)
    wanted = form.to_filter(timezone.now()) | form.order
    if columns := page.request.GET.getlist("column"):
        wanted["column"] = columns
    return download_instances(page.actor, page.cluster, wanted)


@require_GET
@view_page()
def variables_json(page: ViewPage, key: int) -> HttpResponse:
    """Send the instance's variables for a copy button, or only the value of the one with this `name` and `scope`."""
    query = page.request.GET
    if "name" in query:
        scope_key = read_key(query.get("scope", str(key)))
        text = read_value(page.actor, page.cluster, key, query["name"], str(scope_key))
    else:
        text = read_variables(page.actor, page.cluster, key)
    return HttpResponse(text, content_type="application/json")
