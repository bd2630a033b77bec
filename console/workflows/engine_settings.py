"""The settings that change how a cluster runs its models. The cluster stores them."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows.page import ViewPage, view_page
from tenants.roles import Permission


class EngineSettingsForm(forms.Form):
    """Each field has the name of its setting."""

    unique_business_ids = forms.BooleanField(
        label="Unique business IDs",
        required=False,
        help_text="A start is rejected while a top-level instance of the same process runs with its business ID. "
        "Instances that have started while this was off do not count.",
    )


@require_GET
@view_page()
def show(page: ViewPage) -> HttpResponse:
    """Show the settings."""
    answer = page.query("settings")
    context = {
        "settings": [(field, answer[field.name]) for field in EngineSettingsForm()],
        "may_change": {Permission.WORKFLOWS_WRITE, Permission.CLUSTERS_DELETE} <= page.actor.permissions,
    }
    return page.render("engine_settings", context)


@require_http_methods(["GET", "POST"])
@view_page(Permission.CLUSTERS_DELETE)
def change(page: ViewPage) -> HttpResponse:
    """Change the settings."""
    answer = page.query("settings")
    form = EngineSettingsForm(page.request.POST if page.request.method == "POST" else None, initial=answer)
    if form.is_valid():
        try:
            page.change("set_engine_settings", body=form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            messages.success(page.request, "The settings were changed.")
            return redirect(page.url("engine_settings"))
    return page.render("engine_settings_change", {"form": form}, status_of(form))
