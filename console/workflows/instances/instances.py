"""The pages of a process, of all instances, and of one instance."""

from __future__ import annotations

from urllib.parse import quote

from django.http import HttpResponse
from django.utils import timezone
from django.views.decorators.http import require_GET

from common.errors import NotFound
from console.context import reader_zone
from console.csp import allow_connection
from console.times import format_time
from console.workflows.beside import name_list, read_list
from console.workflows.diagrams.picture import draw_picture
from console.workflows.diagrams.subprocesses import read_diagram
from console.workflows.instances.business_keys import (
    find_other_spelling,
    list_names,
    shows_business_keys,
    suggest_filters,
)
from console.workflows.instances.conversations import read_conversations
from console.workflows.instances.decoder import endpoint_of
from console.workflows.instances.filters import RUNNING_STATES, InstanceFilterForm
from console.workflows.instances.instance_search import search_all, search_process
from console.workflows.instances.interventions import add_sentences, place_in_timeline
from console.workflows.instances.steps import read_step
from console.workflows.instances.timeline import draw_timeline
from console.workflows.manual_actions.waiting_steps import list_waiting_steps
from console.workflows.page import Json, ViewPage, read_key, view_page
from console.workflows.sample_order import SAMPLE_PROCESS, find_first_order
from console.workflows.search import Search
from console.workflows.values import present_value
from provisioning.domain.releases import Feature
from tenants.roles import Permission

_TIMELINE_LENGTH = "200"
# More variables than these get a search field.
_FEW_VARIABLES = 10


@require_GET
@view_page()
def process(page: ViewPage, process_id: str) -> HttpResponse:
    """Show one version's picture and its instances. A refresh leaves the list alone, so that no row moves."""
    version = page.request.GET.get("version", "")
    shown = page.query("processes", process_id, version=version)
    search = search_process(page, shown)
    query = page.request.GET.copy()
    query["process"], query["definition"] = process_id, shown["definition_key"]
    form = InstanceFilterForm(query, ("version", "cursor", "column", "subprocess"), zone=reader_zone(page.request))
    if page.is_pane:
        return _render_list(page, "process", {"process": shown}, form, search)
    kept = dict(search.query.lists())

    def link(element_id: str) -> str:
        return page.url("process", process_id, **kept | {"element": element_id}) + "#instances"

    diagram = read_diagram(page, shown["definition_key"])
    context: Json = {
        "home": shown,
        "process": shown,
        "diagram": diagram,
        "picture": draw_picture(diagram, shown["elements"], link, chosen=form.query.get("element", "")),
    }
    if page.is_refresh and not page.shown_list:
        return page.render("process", context)
    if process_id == SAMPLE_PROCESS and not page.is_refresh:
        context |= {"is_sample": True, "first_order": find_first_order(page)}
    return _render_list(page, "process", context, form, search)


@require_GET
@view_page()
def instance_list(page: ViewPage) -> HttpResponse:
    """List the instances of all processes."""
    search = search_all(page, page.query("processes")["items"])
    form = InstanceFilterForm(page.request.GET, ("cursor", "column"), zone=reader_zone(page.request))
    return _render_list(page, "instances", {}, form, search)


@require_GET
@view_page()
def instance(page: ViewPage, key: int) -> HttpResponse:
    """Show an instance. With `repair` in the address, also say what has become of that repair."""
    query = page.request.GET
    # The outcome is read first, so that the page never reports a success that it does not show yet.
    repair = _read_outcome(page, read_key(query["repair"]), key) if query.get("repair") else None
    shown = page.query("instances", key)
    timeline, variables = shown["timeline"], shown["variables"]
    step, step_problem = read_step(page, key)
    cursor = query.get("steps")
    if step and not cursor and step["number"] > len(timeline["items"]):
        cursor = f"{step['key']}_0"
    if cursor:
        timeline = page.query("instances", key, "timeline", cursor=cursor, limit=_TIMELINE_LENGTH)
    if variables:
        variables = _select_variables(page, key, variables)
    listed = {element["element_id"] for element in timeline["items"]}
    timeline |= draw_timeline(shown, timeline["items"], shown["view"]["as_of"] or timezone.now())
    interventions = shown.get("interventions", [])
    add_sentences(page, [*interventions, *(step["interventions"] if step else ())])
    place_in_timeline(interventions, timeline, is_first_page=not cursor)

    def link(element_id: str) -> str:
        if "step_count" in shown:
            return page.url("instance", key, element=element_id, subprocess=query.get("subprocess"))
        return f"#step-{quote(element_id)}" if element_id in listed else ""

    path, chosen = step or shown, step["element_id"] if step else ""
    diagram = read_diagram(page, path["definition_key"])
    later = {it: link(it) for it in shown["elements"] if it not in path["elements"]}
    endpoint = endpoint_of(page) if variables else ""
    context = {
        "instance": shown,
        "list_url": read_list(page),
        "decoder_endpoint": endpoint,
        "repair": repair,
        "diagram": diagram,
        "picture": draw_picture(
            diagram, path["elements"], link, taken_flows=path["taken_flows"], chosen=chosen, links=later
        ),
        "step": step,
        "step_problem": step_problem,
        "is_canceller_known": any(it["kind"] == "cancel" for it in interventions),
        "problems": _list_problems(shown),
        "conversations": read_conversations(page, shown, step),
        "waiting": list_waiting_steps(page, shown),
        "timeline": timeline | {"cursor": cursor},
        "variables": variables and variables | {"items": [present_value(it) for it in variables["items"]]},
    }
    response = page.render("instance", context)
    if endpoint:
        allow_connection(response, endpoint)
    return response


def _select_variables(page: ViewPage, key: int, first_page: Json) -> Json:
    can_search = page.can_use(Feature.VARIABLE_SEARCH)
    search = page.request.GET.get("search", "").strip() if can_search else ""
    cursor = page.request.GET.get("variables")
    found = first_page
    if search or cursor:
        found = page.query("instances", key, "variables", cursor=cursor, search=search)
    has_local = any(it["is_local"] for it in (*first_page["items"], *found["items"]))
    return found | {
        "has_local": has_local,
        "search": search,
        "offers_search": can_search and len(first_page["items"]) > _FEW_VARIABLES,
    }


def _render_list(
    page: ViewPage, template: str, context: Json, form: InstanceFilterForm, search: Search
) -> HttpResponse:
    typed = ",".join(page.request.GET.getlist("column")).split(",")
    columns = list(dict.fromkeys(filter(None, map(str.strip, typed))))
    context |= _list_instances(page, form, columns)
    search.labels = {name: format_time(it, reader_zone(page.request)) for name, it in form.times.items()}
    search.labels["element"] = _find_step_name(context["instances"]["items"], form.query.get("element"))
    context |= {"search": search, "beside": name_list(page)}
    if page.is_pane:
        return page.render(template, context)
    endpoint = endpoint_of(page) if columns else ""
    if not page.shown_list:
        names = list_names(page, process=form.query.get("process"))
        context |= {
            "shows_business_keys": shows_business_keys(page),
            "plain_suggestions": [f"{name} = " for name in names] + [f"column:{name}" for name in names],
            "columns": {name: find_other_spelling(name, names) for name in columns}.items(),
            "decoder_endpoint": endpoint,
            "suggestions": [] if context["instances"]["items"] else suggest_filters(page, form, names),
        }
    response = page.render_list(template, context, context["instances"])
    if endpoint:
        allow_connection(response, endpoint)
    return response


def _find_step_name(instances: list[Json], element_id: str | None) -> str:
    """Return "" if no listed token is at that step."""
    tokens = (token for instance in instances for token in instance["tokens"])
    return next((token["element_name"] for token in tokens if token["element_id"] == element_id), "")


def _list_instances(page: ViewPage, form: InstanceFilterForm, columns: list[str]) -> Json:
    wanted, cursor = form.query, page.request.GET.get("cursor")
    found: Json = {"problem": form.problem, "items": []}
    if not form.problem:
        found = page.query_part(
            "instances", **form.to_filter(timezone.now()), **form.order, cursor=cursor, column=columns
        )
    actions = ["retry", "set_variables", *(("move", "migrate") if "process" in wanted else ()), "cancel"]
    if page.can_use(Feature.SUSPENSIONS):
        actions += ["retry_now", "move_timer", "suspend", "resume"]
    can_repair = wanted["state"] in RUNNING_STATES and found["items"]
    repairs = {action: page.url("repair_new", action, **wanted) for action in actions if can_repair}
    if found["items"] and page.may_run and Permission.VARIABLES_READ in page.actor.permissions:
        repairs["rerun"] = page.url("rerun", **wanted)
    # The selected rows take the place of `key`.
    kept = [
        (name, value)
        for name, values in wanted.items()
        for value in (values if isinstance(values, list) else [values])
        if name != "key"
    ]
    return {"filter": form, "wanted": wanted, "instances": found, "repair_urls": repairs, "kept_filters": kept}


def _list_problems(shown: Json) -> list[Json]:
    """Return each stall with the first token that it holds, here or in a called instance, and that token's incident."""
    stalls = {stall["id"]: stall for stall in shown["stalls"]}
    problems: dict[tuple[str, str, str], Json] = {}
    for token in shown["tokens"]:
        own = token | {"instance_key": shown["key"], "process_id": shown["process_id"]}
        for held in (own, *token.get("causes", ())):
            if held["incidents"] or held["stall_id"] in stalls:
                problem = {
                    "token": held,
                    "call": None if held is own else token,
                    "stall": stalls.get(held["stall_id"]),
                    "incident": next(iter(held["incidents"]), None),
                }
                problems.setdefault((token["element_id"], held["element_id"], held["stall_id"]), problem)
    return list(problems.values())


def _read_outcome(page: ViewPage, repair_id: int, key: int) -> Json | None:
    try:
        repair = page.query("repairs", repair_id)
    except NotFound:
        return None  # A saved link outlasts its repair.
    items = page.query("repairs", repair_id, "instances", limit="1")["items"]
    return next((repair | item for item in items if item["instance_key"] == str(key)), None)
