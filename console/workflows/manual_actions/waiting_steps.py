"""The actions of the steps at which an instance waits."""

from __future__ import annotations

from typing import NamedTuple

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError, NotFound
from console.views.common import status_of
from console.workflows.manual_actions.run_forms import JobErrorForm, JobFailureForm, RunForm, StepResultForm
from console.workflows.page import Json, ViewPage, view_page
from provisioning.domain.releases import Feature
from tenants.roles import Permission


class StepAction(NamedTuple):
    """What a person can do with one kind of wait."""

    kind: str
    operation: str
    form: type[RunForm]
    label: str
    effect: str
    outcome: str


ACTIONS = {
    "complete": StepAction(
        "job",
        "complete_job",
        StepResultForm,
        "Complete job",
        "The instance continues as if a worker had done the work.",
        "The job was completed.",
    ),
    "fail": StepAction(
        "job",
        "fail_job",
        JobFailureForm,
        "Fail job",
        "The job fails as if a worker had reported that.",
        "The job has failed.",
    ),
    "throw": StepAction(
        "job",
        "throw_job_error",
        JobErrorForm,
        "Throw error",
        "The instance continues at the event that catches this code. Without one, it gets an incident.",
        "The error was thrown.",
    ),
    "publish": StepAction(
        "message",
        "trigger_event",
        StepResultForm,
        "Publish message",
        "Only this step gets the message, also if others wait with the same key.",
        "The step has received the message.",
    ),
    "broadcast": StepAction(
        "signal",
        "trigger_event",
        StepResultForm,
        "Broadcast signal",
        "Every instance that waits for this signal gets it, and every process that begins with it starts.",
        "The signal was broadcast.",
    ),
    "fire": StepAction(
        "timer",
        "trigger_event",
        RunForm,
        "Fire timer",
        "The timer fires now instead of at its time. A cycle keeps its later times.",
        "The timer has fired.",
    ),
}


def list_waiting_steps(page: ViewPage, instance: Json) -> Json:
    """Return an instance's waits with the labels and addresses of their actions, if the reader may act."""
    if instance["state"] != "active" or not page.may_run:
        return {}
    found = page.query_part("instances", instance["key"], "waits")
    for step in found["items"]:
        step["actions"] = _link_repairs(page, step)
        if not instance.get("suspended_at") or step["kind"] == "condition":
            actions = _link_actions(page, step, instance["key"])
            # The first action is the suggested one, and completing a failed job would skip its work.
            step["actions"] = step["actions"] + actions if step["kind"] == "job" else actions + step["actions"]
    return found


def _link_repairs(page: ViewPage, step: Json) -> list[tuple[str, str]]:
    if not page.can_use(Feature.SUSPENSIONS):
        return []
    place = {"instance": step["instance_key"], "wait_key": step["key"]}
    if step["state"] == "retrying":
        return [("Retry now", page.url("repair_new", "retry_now", **place))]
    if step["kind"] == "timer":
        return [("Move timer", page.url("repair_new", "move_timer", **place, timer=step["element_id"]))]
    return []


def _link_actions(page: ViewPage, step: Json, shown_instance: str) -> list[tuple[str, str]]:
    if step["kind"] == "user_task":
        url = page.url("task", step["key"], instance=shown_instance)
        return [("Open task", url)] if Permission.TASKS_WORK in page.actor.permissions else []
    if step["kind"] == "condition":
        return [("Set a variable", page.url("repair_new", "set_variables", instance=step["instance_key"]))]
    return [(ACTIONS[name].label, page.url("step_action", step["key"], name)) for name in _list_actions(step)]


def _list_actions(step: Json) -> list[str]:
    names = [name for name, action in ACTIONS.items() if action.kind == step["kind"]]
    return [name for name in names if not (name == "throw" and step["listener_event"])]


@require_http_methods(["GET", "POST"])
@view_page(Permission.WORKFLOWS_WRITE)
def act(page: ViewPage, wait_key: int, verb: str) -> HttpResponse:
    """Confirm an action. It is sent before the step is read, which the first of two clicks has ended."""
    if (action := ACTIONS.get(verb)) is None:
        raise NotFound("There is no such action.")
    form = action.form(page)
    if done := form.send(action.operation, wait_key):
        messages.success(page.request, action.outcome)
        return redirect(page.url("instance", done["instance_key"]))
    try:
        step = page.query("waits", wait_key)
    except ControlPlaneError:
        if not form.is_bound:
            raise
        return page.render("step_action", {"form": form, "action": action}, status_of(form))
    if verb not in _list_actions(step):
        raise NotFound("This step has no such action.")
    form.suggest([] if step["listener_event"] else step["variable_names"])
    if "code" in form.fields and step["error_codes"]:
        form.fields["code"].help_text = f"The model has: {', '.join(step['error_codes'])}."
    return page.render("step_action", {"form": form, "action": action, "step": step}, status_of(form))
