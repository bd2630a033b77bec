"""An instance that waits for a worker, a message and a timer at once, to be carried across a change of release."""

import json
import uuid
from datetime import UTC, datetime, timedelta

from pyzeebe.proto import gateway_pb2

from embedded.http_client import wait_for
from tests.provisioning.backends.ledger import retried

# The change is under way by then.
TIMER = timedelta(seconds=20)
MODEL = """<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0">
  <message id="paid" name="paid"><extensionElements><zeebe:subscription correlationKey="=order"/></extensionElements>
  </message>
  <process id="three-waits" isExecutable="true">
    <startEvent id="start"/><parallelGateway id="fork"/><parallelGateway id="join"/>
    <serviceTask id="job"><extensionElements><zeebe:taskDefinition type='="pack-" + order'/></extensionElements>
    </serviceTask>
    <receiveTask id="message" messageRef="paid"/>
    <intermediateCatchEvent id="timer"><timerEventDefinition><timeDate>=due</timeDate></timerEventDefinition>
    </intermediateCatchEvent>
    <serviceTask id="last"><extensionElements><zeebe:taskDefinition type='="ship-" + order'/></extensionElements>
    </serviceTask>
    {flows}
  </process>
</definitions>"""
PATHS = [("start", "fork"), ("join", "last")]
PATHS += [path for wait in ("job", "message", "timer") for path in (("fork", wait), (wait, "join"))]


class WaitingInstance:
    def __init__(self, engine):
        self._engine, self._order = engine, uuid.uuid4().hex
        self._is_paid = False
        flows = "".join(f'<sequenceFlow id="{a}-{b}" sourceRef="{a}" targetRef="{b}"/>' for a, b in PATHS)
        model = gateway_pb2.Resource(name="three-waits.bpmn", content=MODEL.format(flows=flows).encode())
        self._call("DeployResource", resources=[model])
        variables = {"order": self._order, "due": (datetime.now(UTC) + TIMER).isoformat(timespec="seconds")}
        self._call("CreateProcessInstance", bpmnProcessId="three-waits", version=-1, variables=json.dumps(variables))

    def pay(self):
        self._call(
            "PublishMessage", name="paid", correlationKey=self._order, variables='{"paid": 2}', timeToLive=60_000
        )
        self._is_paid = True

    def finish(self):
        """Assert that all three waits end, and that the last task gets what each has brought."""
        self._call("CompleteJob", jobKey=self._take("pack").key, variables='{"packed": 1}')
        if not self._is_paid:
            self.pay()
        last = self._take("ship")
        assert json.loads(last.variables).items() >= {"order": self._order, "packed": 1, "paid": 2}.items()
        self._call("CompleteJob", jobKey=last.key)

    def _take(self, task):
        def poll():
            request = {"type": f"{task}-{self._order}", "worker": "test", "timeout": 10_000, "maxJobsToActivate": 1}
            batches = retried(lambda: list(self._engine.call("ActivateJobs", **request, requestTimeout=1000)))
            return next((job for batch in batches for job in batch.jobs), None)

        return wait_for(poll, seconds=120, what=f"The job {task}")

    def _call(self, method, **fields):
        return retried(lambda: self._engine.call(method, **fields))
