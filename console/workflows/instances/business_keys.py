"""Chooses a process's business key, and helps with the names of variables."""

from __future__ import annotations

import re
from contextlib import suppress

from django import forms
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError
from console.views.common import status_of
from console.workflows.instances.filters import InstanceFilterForm
from console.workflows.page import Json, ViewPage, view_page
from flowplane_shared.conditions import InvalidCondition, parse_condition
from provisioning.domain.releases import Feature, supports
from provisioning.workflows.contract import max_length
from tenants.roles import Permission


class BusinessKeyForm(forms.Form):
    """The variable. An empty one removes the choice."""

    variable = forms.CharField(
        required=False,
        max_length=max_length("BusinessKeyChoice", "variable"),
        help_text="A name, or a path such as order.id. "
        "Leave it empty to use the business id that the instance was started with.",
        widget=forms.TextInput(
            {"class": "mono", "autocomplete": "off", "spellcheck": "false", "list": "variable-names"}
        ),
    )


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def business_key(page: ViewPage, process_id: str) -> HttpResponse:
    """Preview or save the choice. One that no recent instance has is saved only after its preview."""
    request, chosen = page.request, page.query("processes", process_id, "business-key")
    form = BusinessKeyForm(request.POST if request.method == "POST" else None, initial=chosen)
    variable = str(form["variable"].value() or "").strip()
    samples = page.query_part("key-samples", processes=process_id, variable_key=variable)
    is_doubtful = bool(samples["items"]) and not any(it["business_key"] for it in samples["items"])
    if form.is_valid() and "preview" not in request.POST and (not is_doubtful or request.POST.get("seen") == variable):
        try:
            page.change("choose_business_key", process_id, body={"variable": variable})
        except ControlPlaneError as error:
            form.add_error("variable", error.message)
        else:
            return redirect(page.url("process", process_id))
    names = list_names(page, process=process_id)
    context = {
        "form": form,
        "process_id": process_id,
        "variable": variable,
        "key_samples": variable and not form.errors and samples,
        "is_doubtful": is_doubtful,
        "variable_names": names,
        "other_spelling": find_other_spelling(variable, names),
    }
    return page.render("business_key", context, status_of(form))


def shows_business_keys(page: ViewPage) -> bool:
    """Return whether the engine has business keys and the names of variables, and the reader may see them."""
    has_them = supports(page.cluster.situation.release, Feature.ERASURES)
    return has_them and Permission.VARIABLES_READ in page.actor.permissions


def list_names(page: ViewPage, **whose: str | None) -> list[str]:
    """Return the names to suggest."""
    return page.query_part("variable-names", **whose)["items"] if shows_business_keys(page) else []


def find_other_spelling(name: str, names: list[str]) -> str:
    """Return the name that differs only in its case, unless this one exists too."""
    return "" if name in names else next((it for it in names if it.casefold() == name.casefold()), "")


def suggest_filters(page: ViewPage, form: InstanceFilterForm, names: list[str]) -> list[Json]:
    """Return links for a filter that has found nothing: a name or value in its right case, or a bare value's name."""
    typed = [("business_key", form.query.get("business_key", "")), *(("variable", it) for it in form.variables)]
    searched = []
    for field, text in filter(all, typed) if shows_business_keys(page) else ():
        name, value = _split(text) if field == "variable" else ("", text)
        if other := find_other_spelling(name, names):
            return [_link(page, field, text, "variable", text.replace(name, other, 1))]
        if value:
            searched.append((name in names, field, text, value))
    if not searched:
        return []
    # Each search costs a request, so only the most doubtful condition gets one.
    _, field, text, value = min(searched)
    links = {}
    for it in page.query_part("value-matches", value=value, process=form.query.get("process"))["items"]:
        better = ("variable", _write_condition(it)) if it["variable"] else ("business_key", it["value"])
        has_state = form.query["state"] in ("all", it["state"])
        if not has_state or "".join(better[1].split()) != "".join(text.split()) or better[0] != field:
            links[better] = _link(page, field, text, *better, in_any_state=not has_state)
    return list(links.values())


def _split(text: str) -> tuple[str, str]:
    """Return a condition's name, and what may be a variable's whole value."""
    with suppress(InvalidCondition):
        condition = parse_condition(text)
        return condition.variable + condition.members, {"exists": text, "=": condition.value}.get(
            condition.operator, ""
        )
    return "", text.strip("=\"'“” ")


def _write_condition(match: Json) -> str:
    name, value = match["variable"], match["value"]
    is_plain = re.fullmatch(r"[\w@.-]+", value)
    return " = ".join((name if name.isidentifier() else f"`{name}`", value if is_plain else f'"{value}"'))


def _link(page: ViewPage, field: str, text: str, new_field: str, new_text: str, *, in_any_state: bool = False) -> Json:
    query = page.request.GET.copy()
    query.setlist(field, [it for it in query.getlist(field) if it.strip() != text])
    query.setlist(new_field, [*(query.getlist("variable") if new_field == "variable" else ()), new_text])
    query.pop("cursor", None)
    if in_any_state:
        query["state"] = "all"
    label = new_text if new_field == "variable" else f"the business key {new_text}"
    return {"label": label + (", in any state" if in_any_state else ""), "url": f"?{query.urlencode()}"}
