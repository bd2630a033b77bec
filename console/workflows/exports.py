"""A cluster's export to a search server."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows.page import Json, ViewPage, view_page
from provisioning import workflows
from provisioning.errors import NoView
from tenants.roles import Permission

# Browsers would otherwise fill in the member's own password.
_SECRET = {"autocomplete": "new-password"}


class ExportForm(forms.Form):
    """A new export."""

    url = forms.CharField(
        label="URL",
        max_length=2000,
        help_text="Of OpenSearch or Elasticsearch: HTTPS, with a public address.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "inputmode": "url", "placeholder": "https://"}),
        error_messages={"required": "Enter a URL."},
    )
    username = forms.CharField(
        label="User name",
        max_length=2000,
        required=False,
        help_text="Give a user name with its password, or an API key.",
        widget=forms.TextInput(attrs={"autocomplete": "off"}),
    )
    password = forms.CharField(max_length=2000, required=False, strip=False, widget=forms.PasswordInput(_SECRET))
    api_key = forms.CharField(label="API key", max_length=2000, required=False, widget=forms.PasswordInput(_SECRET))
    ca_certificate = forms.CharField(
        label="CA certificate",
        max_length=20_000,
        required=False,
        help_text="In PEM, if no public authority has signed the server’s certificate.",
        widget=forms.Textarea(attrs={"rows": 3, "spellcheck": "false"}),
    )
    index_prefix = forms.CharField(
        max_length=100,
        help_text="Each cluster needs its own. An index is named PREFIX.YEAR-MONTH-DAY.",
        error_messages={"required": "Enter a prefix."},
    )
    includes_variables = forms.BooleanField(
        label="Include variables", required=False, help_text="Everyone who can read these indices then sees them."
    )

    def as_request(self) -> Json:
        """Return the body for the view."""
        destination = dict(self.cleaned_data)
        includes_variables = destination.pop("includes_variables")
        return {"kind": "search", "destination": destination, "includes_variables": includes_variables}


@require_GET
@view_page("export")
def export_list(page: ViewPage) -> HttpResponse:
    """Show the export's state, or why the cluster cannot have one."""
    try:
        return page.render("exports", {"exports": page.ask("exports")["items"]})
    except NoView as error:
        return page.render("exports", {"problem": error.message})


@require_http_methods(["GET", "POST"])
@view_page("export", Permission.WORKFLOWS_WRITE)
def export_new(page: ViewPage) -> HttpResponse:
    """Set an export up."""
    data = page.request.POST if page.request.method == "POST" else None
    form = ExportForm(data, initial={"index_prefix": f"flowplane-{page.cluster.row.pk.hex[-8:]}"})
    if form.is_valid():
        try:
            workflows.create_export(actor=page.actor, cluster=page.cluster, body=form.as_request())
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            return redirect(page.url("exports"))
    return page.render("export_new", {"form": form}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page("export", Permission.WORKFLOWS_WRITE)
def export_delete(page: ViewPage, export_id: str) -> HttpResponse:
    """Confirm the removal of an export."""
    if page.request.method == "POST":
        workflows.delete_export(actor=page.actor, cluster=page.cluster, export_id=export_id)
        messages.success(page.request, "The export was removed.")
        return redirect(page.url("exports"))
    export = next((it for it in page.ask("exports")["items"] if it["id"] == export_id), None)
    if export is None:
        raise NotFound("This cluster has no such export.")
    return page.render("export_delete", {"export": export})
