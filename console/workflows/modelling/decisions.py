"""Decisions and their results: the tables with their matched rules, and trying other inputs."""

from __future__ import annotations

from contextlib import suppress

from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods

from common.errors import ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows.modelling.decision_inputs import DecisionInputForm, recall_inputs
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.search import Filter, read_search, state_filter
from tenants.roles import Permission

_HIT_POLICIES = {
    "UNIQUE": "only one rule may match",
    "ANY": "all matching rules must agree",
    "FIRST": "the first matching rule counts",
    "PRIORITY": "the match with the highest output counts",
}


@require_GET
@view_page()
def decision_list(page: ViewPage) -> HttpResponse:
    """List the decisions, or the versions of one."""
    found = page.query("decisions", **{name: page.request.GET.get(name) for name in ("decision", "cursor")})
    return page.render_list("decisions/list", {"found": found}, found)


@require_http_methods(["GET", "POST"])
@view_page()
def decision(page: ViewPage, key: int) -> HttpResponse:
    """Show a version, and try it."""
    if is_post := page.request.method == "POST":
        page.actor.require(Permission.WORKFLOWS_WRITE)
    shown, outcome = page.query("decisions", key), None
    form = DecisionInputForm(page.request.POST if is_post else None, dict.fromkeys(shown["variables"], ""))
    if form.is_valid():
        try:
            outcome = page.change("try_decision", key, body=form.cleaned_data)
        except ControlPlaneError as error:
            form.add_error(None, error.message)
    context = {"decision": shown, "form": form, "outcome": outcome, "parts": _mark(shown["parts"], outcome)}
    return page.render("decisions/decision", context, status_of(form))


@require_GET
@view_page()
def result_list(page: ViewPage) -> HttpResponse:
    """List the results. The link from a step opens its only result at once."""
    # The link from a step needs no names, and mostly leads on at once.
    needs_names = not (page.is_refresh or page.request.GET.get("step"))
    decisions = page.query("decisions", limit="200")["items"] if needs_names else []
    filters = [
        Filter("decision", "decision", {it["decision_id"]: it["name"] for it in decisions}, example="DECISION_ID"),
        state_filter("decision"),
        Filter("instance", "instance", example="INSTANCE_KEY"),
        Filter("step", "step", summary="one step"),
    ]
    search = read_search(page, filters, "Decision, or a filter such as state:failed")
    wanted = search.values
    found = page.query_part("decision-results", **wanted, cursor=page.request.GET.get("cursor"))
    may_open = Permission.VARIABLES_READ in page.actor.permissions and not page.is_refresh
    if wanted["step"] and found.get("total") == len(found["items"]) == 1 and may_open:
        return redirect(page.url("decision_result", found["items"][0]["key"]))
    return page.render_list("decisions/results", {"search": search, "wanted": wanted, "found": found}, found)


@require_GET
@view_page(Permission.VARIABLES_READ)
def result(page: ViewPage, key: int) -> HttpResponse:
    """Show a result in its tables. Those of a deleted version are gone, but its inputs and matches are not."""
    outcome, shown = page.query("decision-results", key), None
    with suppress(NotFound):
        shown = page.query("decisions", outcome["root_decision_key"])
    inputs = recall_inputs(page, outcome, shown) if shown else {}
    context = {
        "decision": shown,
        "named": shown or outcome,
        "outcome": outcome,
        "parts": _mark(shown["parts"] if shown else outcome["steps"][::-1], outcome),
        "form": DecisionInputForm(None, inputs),
        "lacks_inputs": "" in inputs.values(),
    }
    return page.render("decisions/result", context)


def _mark(parts: list[Json], outcome: Json | None) -> list[Json]:
    """Give each part its `step` of the evaluation, and put that step's values into its table."""
    steps = {it["decision_key"]: it for it in outcome["steps"]} if outcome else {}
    failed = outcome["steps"][-1] if outcome and outcome["failure"] else None
    marked = []
    for part in parts:
        step = steps.get(part["decision_key"], {})
        if table := part.get("table"):
            table["meaning"] = _HIT_POLICIES.get(table["hit_policy"], "every matching rule counts")
            matches = {it["number"]: it["outputs"] for it in step.get("matches", ())}
            for column, cell in zip(table["inputs"], step.get("inputs", ()), strict=False):
                column["value"] = cell["value"]
            for number, rule in enumerate(table["rules"], 1):
                values = {index: it["value"] for index, it in enumerate(matches.get(number, ()))}
                rule["is_match"] = number in matches
                rule["outputs"] = [(text, values.get(index, text)) for index, text in enumerate(rule["results"])]
        marked.append(part | {"step": step, "has_failed": step is failed})
    return marked
