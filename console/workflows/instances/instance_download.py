"""The list of instances as a file."""

from __future__ import annotations

from django.http import HttpResponse
from django.utils import timezone
from django.views.decorators.http import require_GET

from common.errors import InvalidRequest
from console.context import reader_zone
from console.workflows.instances.filters import InstanceFilterForm
from console.workflows.page import ViewPage, view_page
from provisioning.workflows.download import download_instances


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
