"""Builds each command that the view sends to its node. No other module of the view knows their methods and paths.

Variables may hold FEEL values. A function raises `EvaluationError` if they are nested too deeply for JSON.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal, NotRequired, TypeAlias, TypedDict
from urllib.parse import quote, urlencode

import msgspec

from flowplane_engine.core.commands.job_leases import ANY_LEASE
from flowplane_engine.core.tables.change_log import ChangeFilter
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.protocol.erasures import PURGE_PATH
from flowplane_engine.protocol.manual_actions import MANUAL_PATH
from flowplane_engine.protocol.messages import Command
from flowplane_engine.protocol.task_callers import READ_PATH, WORK_PATH

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from flowplane_engine.core.commands.task_work import TaskWork
    from flowplane_engine.core.commands.timer_moves import TimerMove
    from flowplane_engine.protocol.erasures import Purge
    from flowplane_engine.protocol.types import Json
    from flowplane_engine.protocol.variable_changes import VariableChange

Variables: TypeAlias = "Json | msgspec.Raw"
JobOutcome: TypeAlias = Literal["completion", "failure", "error"]


class InstanceCreation(TypedDict):
    """The start of an instance, in the spelling of the engine's REST interface."""

    processDefinitionKey: int | str
    variables: Variables
    processDefinitionId: NotRequired[str]
    businessId: NotRequired[str]
    startInstructions: NotRequired[list[dict[str, str]]]
    awaitCompletion: NotRequired[bool]
    requestTimeout: NotRequired[int]


class Message(TypedDict):
    """A BPMN message, in the spelling of the engine's REST interface."""

    name: str
    correlationKey: str
    variables: NotRequired[Variables]
    messageId: NotRequired[str]
    businessId: NotRequired[str]
    timeToLive: NotRequired[int]


# Models and documents


def deploy(multipart_body: bytes, content_type: str, author_id: str) -> Command:
    """Deploy the files in the parts named `resources`."""
    return Command("POST", "/v2/deployments", multipart_body, content_type, author_id=author_id)


def delete_resource(key: int, author_id: str) -> Command:
    """Delete a version of a process, a form or a DMN file."""
    return Command("POST", f"/v2/resources/{key}/deletion", b"{}", author_id=author_id)


def list_changes(wanted: ChangeFilter) -> Command:
    """Read the first partition's part of the change log."""
    return _call_partition("ListChanges", 0, wanted=wanted)


def erase_changes(ids: Sequence[int], *, with_names: bool) -> Command:
    """Erase the values of entries in that part."""
    return _call_partition("EraseChanges", 0, ids=ids, with_names=with_names)


def read_form(key: int | str) -> Command:
    """Ask for a deployed form."""
    return _read(f"forms/{key}")


def read_start_form(definition_key: int) -> Command:
    """Ask for the form that starts a process. The reply is empty if the process has none."""
    return _read(f"process-definitions/{definition_key}/form")


def read_decision_file(key: int) -> Command:
    """Ask for the XML of a DMN file."""
    return _read(f"decision-requirements/{key}/xml")


def read_document(document_id: str, query: Mapping[str, str]) -> Command:
    """Ask for the content of a document. The query may have its `storeId` and `contentHash`."""
    return _read(f"documents/{quote(document_id, safe='')}?{urlencode(query)}")


def delete_document(document_id: str) -> Command:
    """Delete a document."""
    return Command("DELETE", f"/v2/documents/{quote(document_id, safe='')}", b"")


def store_document(multipart_body: bytes, content_type: str) -> Command:
    """Store the parts `file` and `metadata` as a document."""
    return Command("POST", "/v2/documents", multipart_body, content_type)


# Instances


def start_instance(creation: InstanceCreation, idempotency_key: str = "") -> Command:
    """Start an instance. The engine recognizes a repeat by its idempotency key."""
    return Command("POST", "/v2/process-instances", encode_json(creation), idempotency_key=idempotency_key)


def cancel_instance(key: int) -> Command:
    """Cancel an instance, which then waits for its listeners."""
    return _write("POST", f"process-instances/{key}/cancellation", {})


def change_suspension(key: int, *, is_suspended: bool, shifts_timers: bool = False) -> Command:
    """Suspend or resume an instance. A repeat succeeds too, and shifts no timer again."""
    return _call_partition("ChangeSuspension", key, is_suspended=is_suspended, shifts_timers=shifts_timers)


def count_overdue_timers(keys: list[int], *, shifts_timers: bool) -> Command:
    """Ask how many timers a resumption of each of these instances would fire. They must be on one partition."""
    return _call_partition("CountOverdueTimers", keys[0], instance_keys=keys, shifts_timers=shifts_timers)


def skip_listeners(key: int) -> Command:
    """End a cancelled instance at once, if it still waits for listeners."""
    body = {"terminateInstructions": [{"elementInstanceKey": key}]}
    return _write("POST", f"process-instances/{key}/modification", body)


def move_tokens(key: int, moves: Iterable[tuple[str, str]]) -> Command:
    """Move an instance's tokens. Each move has the ids of its source element and its target element."""
    instructions = [
        {"sourceElementInstruction": {"sourceElementId": source}, "targetElementId": target} for source, target in moves
    ]
    return _write("POST", f"process-instances/{key}/modification", {"moveInstructions": instructions})


def migrate_instance(key: int, target_key: int, element_ids: dict[str, str], renewed: list[str]) -> Command:
    """Migrate an instance. Without elements to renew, this is a command that earlier releases know too."""
    if renewed:
        return _call_partition("ApplyMigration", key, target_key=target_key, element_ids=element_ids, renewed=renewed)
    mappings = [{"sourceElementId": old, "targetElementId": new} for old, new in element_ids.items()]
    body = {"targetProcessDefinitionKey": target_key, "mappingInstructions": mappings}
    return _write("POST", f"process-instances/{key}/migration", body)


def check_migration(keys: Sequence[int], target_key: int, element_ids: dict[str, str], renewed: list[str]) -> Command:
    """Ask what a migration would do to some instances of one partition."""
    plan = {"target_key": target_key, "element_ids": element_ids, "renewed": renewed}
    return _call_partition("CheckMigration", keys[0], further_keys=keys[1:], **plan)


def resolve_incident(key: int) -> Command:
    """Let the element of an incident try again."""
    return _write("POST", f"incidents/{key}/resolution", {})


def purge(request: Purge) -> Command:
    """Remove erased data from the engine. The reply says where each log ends afterwards."""
    return Command("POST", PURGE_PATH, msgspec.json.encode(request))


# Variables


def set_variables(scope_key: int, variables: Variables, *, is_local: bool = False) -> Command:
    """Set variables at an element instance, whatever their present values are."""
    body: Json = {"variables": variables}
    if is_local:
        body["local"] = True
    return _write("PUT", f"element-instances/{scope_key}/variables", body)


def change_variables(instance_key: int, change: VariableChange) -> Command:
    """Make a change that depends on the present values."""
    return _call_partition("ChangeVariables", instance_key, change=change)


def preview_variables(instance_key: int, change: VariableChange, max_shown_bytes: int) -> Command:
    """Ask what `change_variables` would do."""
    return _call_partition("PreviewVariables", instance_key, change=change, max_shown_bytes=max_shown_bytes)


# Messages, signals and timers


def publish_message(message: Message) -> Command:
    """Publish a message, which the engine keeps for its time to live."""
    return _write("POST", "messages/publication", message)


def correlate_message(message: Message) -> Command:
    """Send a message that an instance has to take at once."""
    return _write("POST", "messages/correlation", message)


def deliver_message(subscription_key: int, variables: bytes) -> Command:
    """Give a message to one subscription only."""
    return _call_partition("DeliverMessage", subscription_key, variables=variables)


def broadcast_signal(name: str, variables: Variables) -> Command:
    """Send a signal to everything that waits for it."""
    return _write("POST", "signals/broadcast", {"signalName": name, "variables": variables})


def fire_timer(key: int) -> Command:
    """Fire a timer before it is due."""
    return _call_partition("FireTimer", key)


def move_timers(instance_key: int, move: TimerMove) -> Command:
    """Give timers of one instance or tree another due time."""
    return _call_partition("MoveTimers", instance_key, move=move)


def explain_wait(instance_key: int) -> Command:
    """Ask why an instance does not take its earliest input."""
    return _call_partition("ExplainWait", instance_key)


def release_timer(key: int) -> Command:
    """Let a timer fire that waits for another partition."""
    return _call_partition("ReleaseTimer", key)


def release_backlog(key: int) -> Command:
    """Let nothing wait for a subscription's backlog on a partition that does not answer."""
    return _call_partition("ReleaseBacklog", key)


# Jobs and user tasks


def activate_jobs(
    job_type: str, *, worker: str, timeout_ms: int, max_count: int, variable_names: Sequence[str], wait_ms: int
) -> Command:
    """Take jobs for `timeout_ms`. If there are none, the engine waits up to `wait_ms` for one."""
    body = {
        "type": job_type,
        "worker": worker,
        "timeout": timeout_ms,
        "maxJobsToActivate": max_count,
        "fetchVariable": variable_names,
        "requestTimeout": wait_ms,
    }
    return _write("POST", "jobs/activation", body)


def report_job(key: int | str, outcome: JobOutcome, body: Json) -> Command:
    """Tell the engine how a job has ended, as a worker does."""
    return _write("POST", f"jobs/{key}/{outcome}", body)


def complete_job(key: int, variables: Variables) -> Command:
    """Complete a job with these variables."""
    return report_job(key, "completion", {"variables": variables, "jobLeaseToken": ANY_LEASE})


def throw_job_error(key: int, code: str, message: str, variables: Variables) -> Command:
    """Throw a BPMN error from a job."""
    error = {"errorCode": code, "errorMessage": message, "variables": variables, "jobLeaseToken": ANY_LEASE}
    return report_job(key, "error", error)


def fail_any_job(key: int, *, retries: int, message: str) -> Command:
    """Fail a job, whether or not a worker has it."""
    return _call_partition("FailAnyJob", key, retries=retries, message=message)


def end_backoffs(instance_key: int, job_keys: list[int]) -> Command:
    """Let failed jobs of one instance run again now."""
    return _call_partition("EndBackoffs", instance_key, job_keys=job_keys)


def set_job_retries(key: int, retries: int) -> Command:
    """Give a job new retries, so that its incident can be resolved."""
    return _write("PATCH", f"jobs/{key}", {"changeset": {"retries": retries}})


def set_job_timeout(key: int | str, timeout_ms: int) -> Command:
    """Keep a job activated for this long from now."""
    return _write("PATCH", f"jobs/{key}", {"changeset": {"timeout": timeout_ms}})


def read_task(key: int, work: TaskWork) -> Command:
    """Ask for the form and variables of an open task, on behalf of a member. The reply is MessagePack."""
    return Command("POST", READ_PATH, msgspec.msgpack.encode({"key": key, "work": work}))


def work_on_task(key: int, work: TaskWork) -> Command:
    """Claim, change or complete a task on behalf of a member."""
    return Command("POST", WORK_PATH, msgspec.msgpack.encode({"key": key, "work": work}))


def _read(path: str) -> Command:
    return Command("GET", f"/v2/{path}", b"")


def _write(method: str, path: str, body: Mapping[str, object]) -> Command:
    return Command(method, f"/v2/{path}", encode_json(body))


def _call_partition(name: str, key: int, **members: object) -> Command:
    """Return the command for a call that the engine's REST interface lacks. The key chooses the partition."""
    return Command("POST", MANUAL_PATH + name, msgspec.json.encode({"key": key, **members}))
