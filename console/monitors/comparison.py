"""A monitor's comparison with a BPMN model."""

from __future__ import annotations

from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError
from console.monitors.forms import ModelForm
from console.views.common import status_of
from console.workflows.page import ViewPage, view_page
from tenants.roles import Permission


@require_GET
@view_page()
def comparison(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Show how the cases fit the model, or why that is not known."""
    return _render(page, monitor_id, ModelForm())


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def model_upload(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Store a model, in place of an earlier one."""
    if page.request.method == "GET":  # a refused upload leaves the browser at this address
        return redirect(page.url("monitor_comparison", monitor_id))
    form = ModelForm(page.request.POST, page.request.FILES)
    if form.is_valid():
        try:
            body = form.cleaned_data["file"]
            page.change("store_monitor_model", monitor_id, body=body)
        except ControlPlaneError as error:
            form.add_error("file", error.message)
        else:
            return redirect(page.url("monitor_comparison", monitor_id))
    return _render(page, monitor_id, form)


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def model_delete(page: ViewPage, monitor_id: str) -> HttpResponse:
    """Remove the model."""
    page.change("delete_monitor_model", monitor_id)
    return redirect(page.url("monitor_comparison", monitor_id))


def _render(page: ViewPage, monitor_id: str, form: ModelForm) -> HttpResponse:
    monitor, found = page.query("monitors", monitor_id), page.query("monitors", monitor_id, "comparison")
    return page.render("monitors/comparison", {"monitor": monitor, "comparison": found, "form": form}, status_of(form))
