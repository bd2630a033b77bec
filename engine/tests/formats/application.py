"""What an application leaves in format 5: listeners, an agent, bindings, labels, documents and deleted versions."""

from contextlib import suppress

import httpx
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import DISCOUNT
from tests.node.rest.client import result_of

from tests.waiting import wait_until

# The first is in the snapshot, and the second only in the log.
HALVES = "early", "late"
INSTANCES = 2 * len(HALVES)
CONTENT = b"scan" * 100_000
_LISTENERS = {"assigning": "assign", "completing": "check sign", "canceling": "tidy"}
_ASK = b.user_task("ask", native=True, assignment={"assignee": "eve"}, listeners=_LISTENERS)
_TOOLS = b.ad_hoc("tools", _ASK, worker="agent", results="all", result="=answer")
_CALL = b.element(
    "callActivity", "call", extensions=b.tag("zeebe:calledElement", processId="bound", bindingType="deployment")
)
_STOP = [b.boundary("stop", "tools", b.message("stop", "=id")), b.service_task("stopped")]
_AGENT = b.process(b.start(), _TOOLS, _CALL, b.service_task("never"), _STOP, process_id="agent")


def _bound(job_type):
    return "bound.bpmn", b.process(b.start(), b.service_task(job_type), process_id="bound")


def _start(rest, name):
    body = {"processDefinitionId": "agent", "variables": {"id": name}, "tags": [name]}
    body["runtimeInstructions"] = [{"afterElementId": "call"}]
    return result_of(rest.http.post("process-instances", json=body, headers={"Idempotency-Key": name}))


def _complete(rest, job_type, **result):
    jobs = rest.take_jobs(job_type)
    for job in jobs:
        rest.post(f"jobs/{job['jobKey']}/completion", result=result)
    return jobs


def leave_application(rest, half):
    """Leave a task halfway through its completion, and one whose cancellation a boundary event waits for."""
    rest.deploy(_AGENT, _bound("first"))
    rest.deploy(_bound("second"), ("discount.dmn", DISCOUNT))
    rest.post("decision-definitions/evaluation", decisionDefinitionId="discount", variables={"total": 100})
    (gone,) = rest.deploy(b.process(b.start(), process_id=half))
    rest.post(f"resources/{gone['processDefinition']['processDefinitionKey']}/deletion")
    for name in (half, f"{half}-gone"):
        result_of(rest.http.post(f"documents?documentId={name}", files={"file": CONTENT}))
    result_of(rest.send("DELETE", f"documents/{half}-gone"))

    _start(rest, f"{half}-stopped")
    _start(rest, half)
    _complete(rest, "agent", activateElements=[{"elementId": "ask"}])
    rest.post("messages/publication", name="stop", correlationKey=f"{half}-stopped")
    (job,) = _complete(rest, "assign", denied=True, deniedReason="Away.")
    with suppress(httpx.ReadTimeout):
        path = f"user-tasks/{job['userTask']['userTaskKey']}/completion"
        rest.http.post(path, json={"variables": {"answer": half}, "action": "approve"}, timeout=1)
    wait_until(lambda: _complete(rest, "check", corrections={"priority": 7}))


def assert_application_finishes(rest):
    assert not rest.take_jobs("stopped")
    assert len(_complete(rest, "tidy")) == len(_complete(rest, "stopped")) == 2
    tasks = [job["userTask"] for job in _complete(rest, "sign")]
    assert [(it["action"], it["priority"], it["assignee"]) for it in tasks] == [("approve", 7, None)] * 2
    jobs = _complete(rest, "agent", isCompletionConditionFulfilled=True)
    assert [job["variables"]["all"] + job["tags"] for job in jobs] == [[half, half] for half in HALVES]
    assert (len(_complete(rest, "first")), rest.take_jobs("never")) == (2, [])
    for half in HALVES:
        assert [rest.download({"documentId": it}) for it in (half, f"{half}-gone")] == [CONTENT, None]
        assert rest.send("POST", "process-instances", processDefinitionId=half).status_code == 404
