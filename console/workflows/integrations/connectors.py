"""The switches for connectors and for AI agents, and the cluster's secrets."""

from __future__ import annotations

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows.page import ViewPage, view_page
from provisioning.domain.releases import Feature, supports
from provisioning.workflows.contract import max_length
from tenants.roles import Permission


class ConnectorSecretForm(forms.Form):
    """The view checks the name. No page repeats the value."""

    name = forms.CharField(
        max_length=100,
        help_text="A model uses it as {{secrets.NAME}}. An existing secret of this name is replaced.",
        widget=forms.TextInput({"autocomplete": "off", "spellcheck": "false"}),
    )
    value = forms.CharField(
        max_length=max_length("SecretValue", "value"),
        strip=False,
        help_text="It is never shown again. Set a value of several lines through the API.",
        widget=forms.PasswordInput({"autocomplete": "new-password"}),
    )
    is_setting = forms.BooleanField(
        required=False,
        label="This is a setting, not a credential",
        help_text="Connectors do not mask a setting, such as a region or a project id, so it can appear in variables.",
    )


@require_GET
@view_page()
def connector_list(page: ViewPage) -> HttpResponse:
    """Show the switch, the secrets and the webhooks."""
    connectors = page.query("connectors")
    secrets = page.query("secrets")["items"]
    maskings = [{"secret": secret["name"], **it} for secret in secrets for it in secret.get("maskings", ())]
    return page.render("connectors", {"connectors": connectors, "secrets": secrets, "maskings": maskings})


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def switch(page: ViewPage, *, is_enabled: bool) -> HttpResponse:
    """Switch the connectors on or off, after a confirmation."""
    if page.request.method == "GET":
        return page.render("connectors_switch", {"is_enabled": is_enabled})
    page.change("change_connectors", body={"is_enabled": is_enabled})
    messages.success(page.request, f"The connectors were switched {'on' if is_enabled else 'off'}.")
    return redirect(page.url("connectors"))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def switch_agents(page: ViewPage, *, runs_agents: bool) -> HttpResponse:
    """Switch the built-in agent on or off, after a confirmation."""
    if page.request.method == "GET":
        return page.render("agents_switch", {"runs_agents": runs_agents})
    is_enabled = page.query("connectors")["is_enabled"]
    page.change("change_connectors", body={"is_enabled": is_enabled, "runs_agents": runs_agents})
    messages.success(page.request, f"The agents were switched {'on' if runs_agents else 'off'}.")
    return redirect(page.url("connectors"))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def secret_store(page: ViewPage) -> HttpResponse:
    """Create or replace a secret."""
    request = page.request
    initial = {"name": request.GET.get("name"), "is_setting": "setting" in request.GET}
    form = ConnectorSecretForm(request.POST if request.method == "POST" else None, initial=initial)
    if not supports(page.cluster.situation.release, Feature.SETTING_SECRETS):
        del form.fields["is_setting"]
    if form.is_valid():
        body = dict(form.cleaned_data)
        try:
            page.change("store_connector_secret", body.pop("name"), body=body)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            messages.success(request, "The secret was saved.")
            return redirect(page.url("connectors"))
    return page.render("connector_secret", {"form": form}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def secret_delete(page: ViewPage, secret_name: str) -> HttpResponse:
    """Delete a secret, after a confirmation."""
    if page.request.method == "GET":
        return page.render("connector_secret_delete", {"name": secret_name})
    page.change("delete_connector_secret", secret_name)
    messages.success(page.request, "The secret was deleted.")
    return redirect(page.url("connectors"))
