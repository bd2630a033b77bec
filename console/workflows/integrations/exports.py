"""A cluster's exports."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from billing.documents.download import zip_response
from common.errors import ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows import editing
from console.workflows.integrations.export_forms import FORMS, ExportForm
from console.workflows.page import Json, ViewPage, find_item, view_page
from console.workflows.probes import redirect_with_probe, render_with_probe
from provisioning import policy
from provisioning.errors import NoView
from provisioning.workflows.download import download
from provisioning.workflows.earlier_releases import kind_refusal
from tenants.roles import Permission


@require_GET
@view_page()
def export_list(page: ViewPage) -> HttpResponse:
    """Show the exports and those that can be added, or why the cluster cannot have any."""
    try:
        exports = _query_exports(page)
    except NoView as error:
        return page.render("exports", {"problem": error.message})
    return render_with_probe(page, "exports", {"exports": exports, "offers": _list_offers(page, exports)})


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def export_new(page: ViewPage) -> HttpResponse:
    """Set an export up, and show a webhook's secret once."""
    if (form_class := FORMS.get(page.request.GET.get("to", "search"))) is None:
        raise NotFound("There is no such kind of export.")
    policy.enforce(kind_refusal(page.cluster, "create_export", form_class.kind))
    data = page.request.POST if page.request.method == "POST" else None
    form = form_class(data, initial={"index_prefix": f"flowplane-{page.cluster.row.pk.hex[-8:]}"})
    form.fit_release(page.cluster.situation.release)
    if form.is_valid():
        try:
            export = page.change("create_export", body=form.as_request())
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return (
                page.render("export_secret", {"export": export, "form": form})
                if "secret" in export
                else redirect_with_probe(page, page.url("exports"), export)
            )
    return page.render("export_new", {"form": form}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def export_edit(page: ViewPage, export_id: str) -> HttpResponse:
    """Change an export."""
    export = page.query("exports", export_id)
    form = _find_form(export)
    return editing.edit(page, "export", export, form, form.read_address(export))


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def export_pause(page: ViewPage, export_id: str) -> HttpResponse:
    """Pause or resume an export."""
    return editing.set_paused(page, "export", export_id)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def export_rotate(page: ViewPage, export_id: str) -> HttpResponse:
    """Replace an export's signing secret."""
    export = page.query("exports", export_id)
    form = _find_form(export)
    if form is not FORMS["webhook"]:
        raise NotFound("This export has no signing secret. Edit it to change its credentials.")
    return editing.rotate_secret(page, "export", export, form.read_address(export), form=form)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def export_delete(page: ViewPage, export_id: str) -> HttpResponse:
    """Confirm the removal of an export."""
    if page.request.method == "POST":
        page.change("delete_export", export_id)
        messages.success(page.request, "The export was removed.")
        return redirect(page.url("exports"))
    export = find_item(_query_exports(page), export_id, "export")
    return page.render("export_delete", {"export": export})


def _find_form(export: Json) -> type[ExportForm]:
    return next(it for it in FORMS.values() if it.kind == export["kind"] and it.address_member in export["destination"])


def _query_exports(page: ViewPage) -> list[Json]:
    exports: list[Json] = page.query("exports")["items"]
    for export in exports:
        form = _find_form(export)
        export.update(title=form.title, unit=form.unit, rejected_label=form.rejected_label, note=form.note)
        export.update(address=form.read_address(export), settings=list(form.list_settings(export)))
    return exports


def _list_offers(page: ViewPage, exports: list[Json]) -> list[Json]:
    taken = {export["kind"] for export in exports}
    return [
        {
            "name": name,
            "title": form.title,
            "purpose": form.purpose,
            "refusal": kind_refusal(page.cluster, "create_export", form.kind),
        }
        for name, form in FORMS.items()
        if not (form.is_single and form.kind in taken)
    ]


@require_POST
@view_page(Permission.VARIABLES_READ)
def download_all(page: ViewPage) -> HttpResponse:
    """Send all that the view shows as one file."""
    return zip_response(f"workflows-{page.cluster.row.pk}", download(page.actor, page.cluster))
