"""Lists, edits and deletes cluster variables."""

from __future__ import annotations

import re

from django import forms
from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, InvalidRequest, NotFound
from console.views.common import status_of
from console.workflows.authors import add_authors
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.typed_variables import refuse_ambiguous_json
from provisioning.workflows.contract import max_length
from tenants.roles import Permission

_NEW = {"scope": "global", "version": "none"}


class ClusterVariableForm(forms.Form):
    """The engine checks the name and the JSON. The version keeps one person from overwriting another's change."""

    name = forms.CharField(
        max_length=max_length("ClusterVariableInput", "name"),
        help_text="Models read it as camunda.vars.env.NAME.",
        widget=forms.TextInput(attrs={"autocomplete": "off", "spellcheck": "false"}),
    )
    value = forms.CharField(
        max_length=max_length("ClusterVariableInput", "value"),
        help_text='Write JSON, such as "https://api.example.com" with its quotes, 500, true or {"retries": 3}.',
        validators=[refuse_ambiguous_json],
        widget=forms.Textarea(attrs={"rows": 6, "class": "mono", "spellcheck": "false"}),
    )
    expected_version = forms.CharField(widget=forms.HiddenInput)


@require_GET
@view_page(Permission.VARIABLES_READ)
def show_all(page: ViewPage) -> HttpResponse:
    """List the cluster variables."""
    variables = page.query("cluster-variables")["items"]
    add_authors(page, variables)
    of_tenant = {it["name"] for it in variables if it["scope"] == "tenant"}
    for variable in variables:
        variable["is_hidden"] = variable["scope"] == "global" and variable["name"] in of_tenant
        variable["needs_backticks"] = not re.fullmatch(r"[A-Za-z_]\w*", variable["name"])
    return page.render("cluster_variables", {"variables": variables})


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def edit(page: ViewPage) -> HttpResponse:
    """Create a cluster variable, or change the one that the URL names."""
    request = page.request
    is_new = "name" not in request.GET
    stored = _NEW if is_new else _find(page)
    initial = stored | {"expected_version": stored["version"]}
    form = ClusterVariableForm(request.POST if request.method == "POST" else None, initial=initial)
    form.fields["name"].disabled = not is_new
    if form.is_valid():
        try:
            page.change("store_cluster_variable", body=form.cleaned_data | {"scope": stored["scope"]})
        except ControlPlaneError as error:
            form.add_error(None, error.message)
        else:
            messages.success(request, "The cluster variable was saved.")
            return redirect(page.url("cluster_variables"))
    return page.render("cluster_variable_edit", {"form": form, "is_new": is_new}, status_of(form))


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def delete(page: ViewPage) -> HttpResponse:
    """Confirm the deletion of a cluster variable."""
    stored = _find(page)
    if page.request.method != "POST":
        return page.render("cluster_variable_delete", {"variable": stored})
    expected = {"expected_version": page.request.POST.get("expected_version", "")}
    page.change("delete_cluster_variable", body={"name": stored["name"], "scope": stored["scope"], **expected})
    messages.success(page.request, "The cluster variable was deleted.")
    return redirect(page.url("cluster_variables"))


def _find(page: ViewPage) -> Json:
    wanted = page.request.GET
    if "name" not in wanted:
        raise InvalidRequest("The URL lacks the parameter “name”. Check the link that led you here.")
    variables: list[Json] = page.query("cluster-variables")["items"]
    for variable in variables:
        if variable["name"] == wanted["name"] and variable["scope"] == wanted.get("scope", "global"):
            return variable
    raise NotFound("This cluster has no such cluster variable.")
