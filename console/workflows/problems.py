"""The problems of a cluster and of one process, and the page of one problem."""

from __future__ import annotations

from django.http import HttpResponse
from django.views.decorators.http import require_GET

from console.workflows.beside import name_list, read_list
from console.workflows.page import Json, ViewPage, view_page
from console.workflows.search import Filter, error_filter, read_search
from console.workflows.stall_groups import group_stalls, list_choices
from tenants.roles import Permission


@require_GET
@view_page()
def attention(page: ViewPage) -> HttpResponse:
    """List the stalls with their advice, and the open incidents."""
    return _list_problems(page, "attention", None)


@require_GET
@view_page()
def process_problems(page: ViewPage, process_id: str) -> HttpResponse:
    """List those of one process, and of the processes that it waits for."""
    return _list_problems(page, "home/problems", page.query("processes", process_id))


@require_GET
@view_page()
def problem(page: ViewPage, stall_id: str) -> HttpResponse:
    """Show a stall with the first instances that it holds. One that has ended still has its list beside it."""
    stalls = add_links(page, [it for it in page.query("stalls")["items"] if it["id"] == stall_id])
    _add_callers(page, stalls)
    stall = stalls[0] if stalls else None
    context = {"stall": stall, "list_url": read_list(page) or page.url("attention")}
    if stall and stall.get("url", "").startswith(page.url("instances")):
        instances = page.query_part("instances", state="active", process=stall["process_id"], stall=stall_id)
        context |= {"instances": instances, "beside": name_list(page, stall["url"])}
    return page.render("stall", context)


def _list_problems(page: ViewPage, template: str, process: Json | None) -> HttpResponse:
    stalls = page.query("stalls")
    add_links(page, stalls["items"])
    _add_callers(page, stalls["items"])
    processes, steps, reasons = list_choices(stalls["items"], process)
    filters = [
        Filter("words", "search", example="invoice"),
        *([] if process else [Filter("process", "process", processes, example="PROCESS_ID")]),
        Filter("step", "element", steps, example="ELEMENT_ID"),
        Filter("kind", "reason", reasons),
        error_filter(page),
    ]
    search = read_search(page, filters, "Step or cause, or a filter such as kind:incident")
    wanted = search.values | ({"process": process["process_id"]} if process else {})
    incidents = None
    # The view cannot search incidents for words, and an unfiltered table would contradict the chips.
    if not wanted["search"] and wanted["reason"] in ("", "incident"):
        given = {name: wanted[name] for name in ("process", "element", "message")}
        incidents = page.query_part("incidents", **given, cursor=page.request.GET.get("cursor"))
    context = {
        "home": process,
        "search": search,
        "beside": name_list(page),
        "is_filtered": any(search.values.values()),
        "stalls": stalls,
        "groups": group_stalls(stalls["items"], wanted),
        "incidents": incidents,
    }
    return page.render_list(template, context, context["groups"], incidents)


def _add_callers(page: ViewPage, stalls: list[Json]) -> None:
    """Give each stall the ids and the names of the processes that it holds through call activities."""
    names = {}
    if any(stall.get("caller_process_ids") for stall in stalls):
        names = {process["process_id"]: process["name"] for process in page.query_part("processes")["items"]}
    for stall in stalls:
        stall["callers"] = [(it, names.get(it) or it) for it in stall.get("caller_process_ids", ())]


def add_links(page: ViewPage, stalls: list[Json]) -> list[Json]:
    """Give each stall the addresses of its place and of what it holds, and an incident that of its retry."""
    for stall in stalls:
        if stall["reason"] == "waiting_case":
            stall["url"] = stall["place_url"] = page.url("monitor", stall["subject"])
            if Permission.VARIABLES_READ in page.actor.permissions:
                stall["url"] = page.url("monitor_cases", stall["subject"], stall=stall["id"])
        elif stall["reason"] == "target_time":
            stall["place_url"] = page.url("performance", stall["process_id"])
            stall["url"] = page.url("instances", process=stall["process_id"], stall=stall["id"], sort="longest")
        elif stall["process_id"]:
            stall["place_url"] = page.url("process", stall["process_id"])
            held = {"process": stall["process_id"], "stall": stall["id"]}
            stall["url"] = page.url("instances", **held)
            if stall["reason"] == "incident" and not stall.get("is_mixed"):
                stall["retry_url"] = page.url("repair_new", "retry", element=stall["element_id"], **held)
            if stall.get("next_attempt_at"):
                stall["retry_now_url"] = page.url("repair_new", "retry_now", element=stall["element_id"], **held)
            if stall["reason"] == "suspended":
                stall["resume_url"] = page.url("repair_new", "resume", **held)
            if stall["reason"] in ("overdue_timer", "long_wait") and stall["subject"] == "held":
                stall["release_kind"] = "timer" if stall["reason"] == "overdue_timer" else "backlog"
                stall["release_url"] = page.url(
                    f"release_{stall['release_kind']}s", process=stall["process_id"], element=stall["element_id"]
                )
            if stall["reason"] == "overdue_task" and Permission.TASKS_MANAGE in page.actor.permissions:
                place = {"process": stall["process_id"], "element": stall["element_id"]}
                stall["url"] = page.url("tasks", list="all", due="overdue", sort="due", **place)
        elif stall["reason"] == "suspended":
            stall["url"] = page.url("jobs", type=stall["subject"])
        elif stall["reason"] == "unmatched_message":
            stall["url"] = page.url("messages", name=stall["subject"])
    return stalls
