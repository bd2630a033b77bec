"""Confirms and starts a repair of one instance or of a filter, and shows its progress."""

from __future__ import annotations

import hashlib
from collections import Counter
from contextlib import suppress
from datetime import datetime

from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils import timezone
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, InvalidRequest, NotFound
from console.context import reader_zone
from console.labels import count_of
from console.previews import PreviewNotShown, ShownPreview
from console.views.common import status_of
from console.workflows.instances.business_keys import find_other_spelling, list_names
from console.workflows.instances.filters import RUNNING_STATES, InstanceFilterForm
from console.workflows.page import Json, ViewPage, read_key, view_page
from console.workflows.repairs.migration_review import review_migration
from console.workflows.repairs.repair_forms import (
    FORMS,
    MigrateForm,
    MoveTimerForm,
    RepairChoices,
    RepairForm,
    ResumeForm,
    VariableForm,
)
from console.workflows.repairs.timer_review import TimerReview
from console.workflows.repairs.variable_review import VariableReview
from console.workflows.words import STATES
from provisioning.domain.releases import Feature
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.earlier_releases import check_repair_type
from tenants.roles import Permission


@require_GET
@view_page()
def repair_list(page: ViewPage) -> HttpResponse:
    """List the repairs, the newest first."""
    found = page.query("repairs", cursor=page.request.GET.get("cursor"))
    return page.render_list("repairs", {"found": found}, found)


@require_GET
@view_page()
def repair(page: ViewPage, key: int) -> HttpResponse:
    """Show a repair's progress, and its instances with one outcome: by default the worst that any has."""
    shown, query = page.query("repairs", key), page.request.GET
    counts = {state: shown[f"{state}_count"] for state in STATES["outcome"]}
    state = query.get("state") or next((name for name, count in counts.items() if count), "succeeded")
    context = {
        "repair": shown,
        "outcomes": [(name, STATES["outcome"][name][1], count) for name, count in counts.items()],
        "total": sum(counts.values()),
        "finished": sum(counts.values()) - counts["pending"],
        "state": state,
        "found": page.query("repairs", key, "instances", state=state, cursor=query.get("cursor")),
    }
    return page.render("parts/repair_outcome" if page.is_in_dialog else "repair", context)


@require_POST
@view_page(Permission.WORKFLOWS_WRITE)
def repair_stop(page: ViewPage, key: int) -> HttpResponse:
    """Stop a repair."""
    page.change("stop_repair", key)
    return redirect(page.url("repair", key))


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def repair_new(page: ViewPage, action: str) -> HttpResponse:
    """Confirm a repair. The address has the key of the `instance`, or else a filter."""
    if action not in FORMS:
        raise NotFound("There is no such action.")
    check_repair_type(page.cluster, action)
    query, wanted = page.request.GET, _read_filter(page)
    instance = page.query("instances", read_key(query["instance"])) if "instance" in query else None
    now = timezone.now()
    form = _make_form(page, action, instance, wanted, now)
    whose = {"instance": instance["key"]} if instance else {"process": wanted.query.get("process")}
    entered = form.cleaned_data if form.is_valid() else {}
    for name in entered.get("variables") or entered.get("expressions") or ():
        form.doubt_name(name, find_other_spelling(name, list_names(page, like=name, **whose)))
    is_valid = form.is_valid()
    counted_at = (form.cleaned_data.get("counted_at") if form.is_bound else None) or now
    selection = {"instances": [instance["key"]]} if instance else _select(page, wanted, action, counted_at)
    review = VariableReview(page, form, action, selection) if isinstance(form, VariableForm) else None
    if review and instance and not form.is_bound:
        review.fill_in_value()
    timer_warnings = _list_timer_warnings(page, form, selection)
    # A timer may have become overdue since the page was shown. The engine's own id of a preview has no warnings.
    timer_warnings_id = ShownPreview.of([], timer_warnings).id
    if is_valid and timer_warnings and page.request.POST.get("timer_warnings_id") != timer_warnings_id:
        form.add_error(None, PreviewNotShown().message)
        is_valid = False
    timer_review = None
    if isinstance(form, MoveTimerForm):
        # The page of one instance shows its due times from the start, so only a further warning needs an answer.
        timer_review = TimerReview(page, form, selection, known_warnings=timer_warnings if instance else None)
    any_review = review or timer_review
    is_confirmed = is_valid and not form.is_edited and (any_review is None or any_review.confirm())
    if is_confirmed and (started := _start(page, action, form, selection, is_single=bool(instance))) is not None:
        # The retry of a caller has its outcomes in the called instances, which the batch operation's page lists.
        is_elsewhere = instance and action == "retry" and instance.get("called_incident_count")
        # The move of a whole tree has its outcome in the top-level instance.
        is_elsewhere = is_elsewhere or (instance and instance["parent_key"] and form.cleaned_data.get("whole_tree"))
        if instance and not is_elsewhere:
            return redirect(page.url("instance", instance["key"], repair=started))
        return redirect(page.url("repair", started))
    if instance:
        preview: Json = {"instance_count": int(instance["state"] == "active")}
    else:
        preview = any_review.preview if any_review and any_review.preview else _preview(page, action, selection)
    count = preview["instance_count"]
    form.show_preview(preview)
    # Without the action's values, the dry run of the whole selection could not have all warnings.
    of_action = any_review.preview.get("warnings", ()) if any_review else ()
    warnings = [*preview.get("warnings", ()), *of_action, *(timer_warnings if count else ())]
    unselected = wanted.query | {"key": None, "incident": None}
    context = {
        "form": form,
        "action": action,
        "instance": instance,
        "count": count,
        "title": form.title.format("this instance" if instance else count_of(count, "instance")),
        "preview": preview,
        "review": review,
        "timer_warnings_id": timer_warnings_id,
        "timer_review": None if instance else timer_review,
        "shown": ShownPreview.of_cluster(preview | {"warnings": list(dict.fromkeys(warnings))}),
        "retry_now_url": _link_retry_now(page, wanted) if action == "retry" and not (count or instance) else "",
        "missing_workers": _list_missing_workers(page, preview, selection) if action == "retry" and count else [],
        "variable_names": [it for it in list_names(page, **whose) if "." not in it] if "name" in form.fields else [],
        "conditions": wanted.describe(_find_names(page, wanted.query, preview))
        if "filter" in selection
        else [f"Instance {it}" for it in selection["instances"]],
        "stall": _find_stall(page, wanted.query.get("stall")),
        "back_url": page.url("instance", instance["key"]) if instance else page.url("instances", **unselected),
    }
    if isinstance(form, MigrateForm) and count and form.version_titles:
        return page.render("migration", context | review_migration(page, form, selection, instance), status_of(form))
    return page.render("repair_new", context, status_of(form))


def _make_form(
    page: ViewPage, action: str, instance: Json | None, wanted: InstanceFilterForm, now: datetime
) -> RepairForm:
    initial: Json = {
        name: page.request.GET.get(name, "")
        for name in ("element", "name", "scope_key", "definition_key", "wait_key", "job_type")
    }
    initial |= {"counted_at": now.isoformat(), "source": initial["element"], "renew": page.request.GET.getlist("renew")}
    if not (instance or "stall" in wanted.query):
        # A filter's element may be a subprocess, whose incidents are at the elements inside it.
        initial["element"] = ""
    form = FORMS[action](page.request.POST if page.request.method == "POST" else None, initial=initial)
    if isinstance(form, VariableForm) and page.can_use(Feature.CHECKED_VARIABLES):
        form.offer_expressions()
    if isinstance(form, MoveTimerForm):
        offers_tree = page.can_use(Feature.TREE_TIMERS)
        timers = _list_timers(page, instance, wanted.query)
        if instance and not timers and ("wait_key" in page.request.GET or not offers_tree):
            raise NotFound("This instance no longer waits for that timer.")
        form.offer_timers(timers, reader_zone(page.request), offers_tree=offers_tree)
    if isinstance(form, ResumeForm) and page.can_use(Feature.TREE_TIMERS):
        form.offer_shift()
    if form.needs_process:
        form.offer(_list_choices(page, instance, wanted.query))
    return form


def _list_timers(page: ViewPage, instance: Json | None, wanted: Json) -> list[Json]:
    """Return the first and the last timers to be due. The page of timers has links for any others."""
    place = {"instance": instance and instance["key"], "process": wanted.get("process"), "element": wanted.get("timer")}
    found = page.query("timers", **place, limit="1000")
    if found["next_cursor"]:
        found["items"] += page.query("timers", **place, limit="1000", order="desc")["items"]
    return [timer for timer in found["items"] if timer["instance_key"]]


def _list_timer_warnings(page: ViewPage, form: RepairForm, selection: Json) -> list[str]:
    """Return which timers a resumption would fire, or the move of one instance's timer would leave out."""
    if isinstance(form, ResumeForm):
        action: Json = {"type": "resume"}
    elif isinstance(form, MoveTimerForm) and "instances" in selection:
        # What a move leaves out does not depend on its time, and this time never passes.
        action = {"type": "move_timer", "due_at": "9000-01-01T00:00:00Z"}
    else:
        return []
    try:
        preview = page.change("start_repair", body={"action": action, "dry_run": True, **selection})
    except ControlPlaneError as error:
        return [f"The timers could not be checked. {error.message}"]
    return list(preview.get("warnings", ()))


def _link_retry_now(page: ViewPage, wanted: InstanceFilterForm) -> str:
    return page.url("repair_new", "retry_now", **wanted.query) if page.can_use(Feature.SUSPENSIONS) else ""


def _start(page: ViewPage, action: str, form: RepairForm, selection: Json, *, is_single: bool) -> int | None:
    """Return the new repair's id, or put the refusal into the form. A single instance's page is its own preview."""
    body: Json = {"action": {"type": action, **form.to_members()}, **selection}
    if isinstance(form, MoveTimerForm) and page.can_use(Feature.TREE_TIMERS) and form.cleaned_data["counted_at"]:
        # A form that is sent twice must not add its duration twice.
        sent_form = f"{form.cleaned_data['counted_at'].isoformat()} {sorted(body['action'].items())}"
        body["action"]["move_id"] = hashlib.sha256(sent_form.encode()).hexdigest()
    if shown_count := form.cleaned_data["shown_count"]:
        body["max_instances"] = shown_count
    try:
        return int(page.change("start_repair", body=body, needs_preview=not is_single)["id"])
    except OutcomeUnknown:
        # The form would need the view again, and invite a second repair.
        raise
    except ControlPlaneError as error:
        form.add_error(None, error.message)
        return None


def _read_filter(page: ViewPage) -> InstanceFilterForm:
    """Return the filter in the address. `selected` says that it comes from a list's checkboxes."""
    query = page.request.GET
    own = (
        ("instance", "name", "scope_key", "variables", "wait_key")
        if "instance" in query
        else ("selected", "definition_key", "renew")
    )
    wanted = InstanceFilterForm(query, own, allows_empty=False, zone=reader_zone(page.request))
    if wanted.problem or wanted.query["state"] not in RUNNING_STATES:
        raise InvalidRequest(wanted.problem or "Only open instances can be changed. Choose another filter.")
    if len(query.getlist("instance")) > 1:
        raise InvalidRequest("The URL names more than one instance. Select them in the list of instances.")
    if "selected" in query and "key" not in query and "incident" not in query:
        raise InvalidRequest("No row is selected. Go back, and select at least one.")
    return wanted


def _select(page: ViewPage, wanted: InstanceFilterForm, action: str, counted_at: datetime) -> Json:
    """Return what the view is to repair, without the instances that have started since the user saw their number."""
    if "key" in wanted.query and not page.tells_errors_apart:
        return {"instances": wanted.query["key"]}
    pinned = {"started_before": counted_at.isoformat(), **wanted.to_filter(counted_at)}
    if awaited := FORMS[action].waits_for:
        pinned.setdefault("waits_for", awaited)
    # A time range may end in the future.
    pinned["started_before"] = min(counted_at, datetime.fromisoformat(pinned["started_before"])).isoformat()
    if page.can_use(Feature.CALLER_FILTERS):
        # The user has chosen from a list that shows the callers.
        pinned["include_callers"] = True
    return {"filter": pinned | ({"state": "incident"} if action == "retry" else {})}


def _preview(page: ViewPage, action: str, selection: Json) -> Json:
    # The instances do not depend on the action, whose form is not filled in yet. Only cancelling works with a lag.
    body = {"action": {"type": "cancel" if action == "cancel" else "retry"}, "dry_run": True, **selection}
    return page.accept(page.change("start_repair", body=body))


def _find_names(page: ViewPage, wanted: Json, preview: Json) -> Json:
    """Return the names of a filter's process and step, as far as they are known."""
    names = {}
    steps = {}
    if "process" in wanted:
        process = page.query_part("processes", wanted["process"])
        names["process"] = process.get("name") or wanted["process"]
        steps = {element_id: it["name"] for element_id, it in process.get("elements", {}).items()}
    # The instances may be of an earlier version, which has other steps.
    for sample in preview.get("samples", ()):
        steps |= {it["element_id"]: it["element_name"] for it in sample["tokens"]}
    if name := steps.get(wanted.get("element")):
        names["element"] = name
    if name := steps.get(wanted.get("timer")):
        names["timer"] = name
    return names


def _list_missing_workers(page: ViewPage, preview: Json, selection: Json) -> list[Json]:
    if "samples" not in preview:
        # The page for one instance has needed no dry run so far, and must still open while the history lags.
        with suppress(ControlPlaneError):
            preview = _preview(page, "retry", selection)
    return list(preview.get("missing_workers", ()))


def _find_stall(page: ViewPage, stall_id: str | None) -> Json | None:
    if not stall_id:
        return None
    found = (it for it in page.query("stalls")["items"] if it["id"] == stall_id)
    return next(found, {"summary": "a problem that has ended"})


def _list_choices(page: ViewPage, instance: Json | None, wanted: Json) -> RepairChoices:
    process_id = instance["process_id"] if instance else wanted.get("process")
    if not process_id:
        raise InvalidRequest("This action works within one process. Filter the instances by their process first.")
    current = instance["definition_key"] if instance else wanted.get("definition")
    process = page.query("processes", process_id)
    versions = {it["definition_key"]: it["version"] for it in process["versions"]}
    unfit = {current, *(it["definition_key"] for it in process["versions"] if it.get("is_deleted"))}
    if current in versions and current != process["definition_key"]:
        process = page.query("processes", process_id, version=str(versions[current]))
    names = Counter(element["name"] for element in process["elements"].values())
    steps = [
        (element_id, it["name"] if names[it["name"]] == 1 else f"{it['name']} ({element_id})")
        for element_id, it in process["elements"].items()
        if it["kind"] not in ("startEvent", "boundaryEvent")
    ]
    reached = instance["elements"] if instance else None
    return RepairChoices(
        sources=[step for step in steps if reached is None or reached.get(step[0], {}).get("open_count")],
        targets=steps,
        versions=[(key, f"Version {version}") for key, version in versions.items() if key not in unfit],
    )
