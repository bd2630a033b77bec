"""The page that starts an instance, also with the first variables of an earlier one."""

from __future__ import annotations

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import Conflict, ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows.manual_actions.publishing import show_receivers
from console.workflows.manual_actions.run_forms import InstanceStartForm, MessageStartForm, RunForm, StepResultForm
from console.workflows.model_forms import answers_script, ask_for_validation, refuse_script
from console.workflows.page import Json, ViewPage, read_key, view_page
from console.workflows.typed_variables import write_variables
from flowplane_shared.folding import fold
from tenants.roles import Permission

_SENDERS: dict[str, tuple[type[RunForm], str]] = {
    "message": (MessageStartForm, "publish_message"),
    "signal": (StepResultForm, "broadcast_signal"),
}
_NOT_STARTED = (
    "No instance has started. One with this correlation key or business key may still run, or the model has changed."
)


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
@answers_script
def start(page: ViewPage) -> HttpResponse:
    """Start the version `definition` at its start event `event`, perhaps `like` an instance."""
    query = page.request.GET
    if not query.get("definition") and not query.get("like"):
        processes = [it for it in page.query("processes")["items"] if not it.get("is_deleted")]
        return page.render("start_choice", {"processes": sorted(processes, key=lambda it: fold(it["name"]))})
    try:
        context = _read_start(page)
    except ControlPlaneError as error:
        if page.request.method != "POST":
            raise
        # What was typed must outlast a restart of the cluster.
        kept = _choose_form(page.request.POST.get("kind", ""))(page)
        kept.add_error(None, error.message)
        refuse_script(page, kept)
        return page.render("start", {"form": kept, "event": {"kind": page.request.POST.get("kind")}}, status_of(kept))
    form = _choose_form(context["event"]["kind"])(page, **context["initial"])
    if "variables" not in form.initial and not context["model_form"].get("schema"):
        form.suggest(context["options"]["variable_names"])
    response = _send(page, form, context)
    refuse_script(page, form)
    return response or page.render("start", context | {"form": form}, status_of(form))


def _choose_form(kind: str) -> type[RunForm]:
    return _SENDERS[kind][0] if kind in _SENDERS else InstanceStartForm


def _read_start(page: ViewPage) -> Json:
    query = page.request.GET
    earlier = page.query("instances", read_key(query["like"])) if query.get("like") else {}
    options = page.query("definitions", read_key(query.get("definition") or earlier["definition_key"]), "start-options")
    process = page.query("processes", options["process_id"], version=str(options["version"]))
    events = [it for it in options["start_events"] if query.get("event") in (None, "", it["element_id"])]
    if not events:
        raise NotFound("This version has no such start event.")
    event = next((it for it in events if it["element_id"] in earlier.get("elements", ())), events[0])
    if not (versions := [it for it in process["versions"] if not it["is_deleted"]]):
        raise Conflict("All versions of this process are deleted. Deploy it again to start it.")
    is_outdated = event["kind"] in _SENDERS and versions[0]["version"] != process["version"]
    context = {"options": options, "process": process, "event": event, "versions": versions, "earlier": earlier}
    context |= {"needs_latest": process["is_deleted"] or is_outdated, "initial": {}}
    # The first variables include what the start form gave. Beside them, its fields would overrule each edit.
    context["model_form"] = options["form"] if event["kind"] == "none" and not earlier else {}
    if earlier:
        first = page.query("instances", earlier["key"], "first-variables")
        context["initial"] = {"variables": write_variables(first["document"]), "business_key": earlier["business_id"]}
        context["lacks_values"] = not first["is_complete"]
    return context


def _send(page: ViewPage, form: RunForm, context: Json) -> HttpResponse | None:
    event, key = context["event"], context["process"]["definition_key"]
    if form.is_bound and context["needs_latest"]:
        form.add_error(None, "Nothing was started.")
    elif event["kind"] not in _SENDERS:
        skipped = "" if event["kind"] == "none" else event["element_id"]
        if started := form.send("start_instance", definition_key=key, start_event=skipped, **ask_for_validation(page)):
            messages.success(page.request, "The instance was started.")
            return redirect(page.url("instance", started["instance_key"]))
    elif sent := form.send(_SENDERS[event["kind"]][1], name=event["name"]):
        if sent["instance_keys"] != []:
            return show_receivers(page, event["kind"], sent["instance_keys"])
        form.allow_repeat(_NOT_STARTED)
    return None
