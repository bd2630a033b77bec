"""A plain client of /engine-rest, and small models of Camunda 7."""

import json
import re
import time
import uuid
from datetime import UTC, datetime
from functools import partial
from itertools import pairwise

import httpx
from tests.node.gateway.tokens import AUDIENCE
from tests.servers.camunda7 import TIME_ZONE, decode_java

NAMESPACES = 'xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:camunda="http://camunda.org/schema/1.0/bpmn"'
LOCAL_TIME = re.compile(r'"(\d{4}-\d\d-\d\dT[\d:]{8}\.\d{3}\+0[12]00)"')
CLIENT_ID = "fpc_" + "a" * 20
AS_JSON = {"serializationDataFormat": "application/json"}


def typed(kind, value, **details):
    return {"type": kind, "value": value, "valueInfo": details}


EACH_TYPE = {
    "text": typed("String", 'Grüße "5"'),
    "flag": typed("Boolean", True),
    "small": typed("Short", 5),
    "usual": typed("Integer", 5),
    "large": typed("Long", 5),
    "real": typed("Double", 5.0),
    "day": typed("Date", "2027-01-31T10:00:00.250+0000"),
    "nothing": typed("Null", None),
    "tree": typed("Json", '{"a":[1,2]}'),
    "names": typed("Object", '["a","b"]', objectTypeName="java.util.LinkedList", **AS_JSON),
}


def values(**plain):
    return {name: {"value": value} for name, value in plain.items()}


def new_name():
    """Tests share their engine, so each has processes, topics and messages of its own."""
    return f"n{uuid.uuid4().hex[:12]}"


def step(kind, step_id, attributes="", content=""):
    return step_id, f'<{kind} id="{step_id}" {attributes}>{content}</{kind}>'


def external(topic, step_id="work", attributes="", extensions=""):
    content = f"<extensionElements>{extensions}</extensionElements>"
    return step("serviceTask", step_id, f'camunda:type="external" camunda:topic="{topic}" {attributes}', content)


MESSAGE = '<messageEventDefinition messageRef="message"/>'
RECEIVE = step("intermediateCatchEvent", "receive", content=MESSAGE)
REVIEW = step("userTask", "review", 'name="Review" camunda:candidateGroups="sales"')
SETTINGS = 'name="Review" camunda:assignee="ada" camunda:candidateGroups="sales" camunda:priority="70"'
DOCUMENTED = step("userTask", "review", SETTINGS, "<documentation>Check it</documentation>")
CATCH_ERROR = """<boundaryEvent id="caught" attachedToRef="work">
    <errorEventDefinition errorRef="error"/></boundaryEvent>
    <sequenceFlow id="toRepair" sourceRef="caught" targetRef="repair"/><userTask id="repair"/>"""


def model(name, *steps, trigger="", extra=""):
    """Return a process with its steps in a row. Its message and its signal have the process's name."""
    path = [step("startEvent", "start", content=trigger), *steps, step("endEvent", "end")]
    flows = [f'<sequenceFlow id="to-{b}" sourceRef="{a}" targetRef="{b}"/>' for (a, _), (b, _) in pairwise(path)]
    return f"""<definitions {NAMESPACES} targetNamespace="tests">
        <message id="message" name="{name}"/><signal id="signal" name="{name}"/><error id="error" errorCode="NO"/>
        <process id="{name}" name="Order" isExecutable="true" camunda:historyTimeToLive="30" camunda:versionTag="v1">
        {"".join(xml for _, xml in path)}{"".join(flows)}{extra}</process></definitions>""".encode()


def decision(name):
    return f"""<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/"
        id="{name}-file" name="Sizes" namespace="tests">
        <decision id="{name}" name="Größe"><variable name="size" typeRef="integer"/>
        <literalExpression><text>1</text></literalExpression></decision></definitions>""".encode()


def _write_in_utc(found):
    moment = datetime.fromisoformat(found[1]).astimezone(UTC)
    return f'"{moment.replace(tzinfo=None).isoformat(timespec="milliseconds")}+0000"'


class Api:
    """Calls /engine-rest. With `retries`, it repeats a request that gets 503.

    Its results have their times in UTC, as a node writes them. With `decodes_java`, their Objects are in JSON too.
    """

    def __init__(self, port, *, scheme="http", retries=False, decodes_java=False, **options):
        self.url = f"{scheme}://127.0.0.1:{port}/engine-rest"
        self.http = httpx.Client(base_url=self.url, timeout=100, trust_env=False, **{"verify": False, **options})
        self._retries = retries
        self._decode = partial(decode_java, self.http) if decodes_java else None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.http.close()

    def send(self, method, path, **options):
        deadline = time.monotonic() + 200
        while True:
            response = self.http.request(method, path, **options)
            if response.status_code != 503 or not self._retries or time.monotonic() > deadline:
                return response
            time.sleep(0.05)

    def _read(self, response):
        assert response.is_success, response.text
        return json.loads(LOCAL_TIME.sub(_write_in_utc, response.text) or "null", object_hook=self._decode)

    def get(self, path, **parameters):
        return self._read(self.send("GET", path, params=parameters))

    def post(self, path, **members):
        return self._read(self.send("POST", path, json=members))

    def put(self, path, **members):
        return self._read(self.send("PUT", path, json=members))

    def status(self, path, **members):
        return self.send("POST", path, json=members).status_code

    def ids(self, path, **parameters):
        return {item["id"] for item in self.get(path, **parameters)}

    def choose_zone(self, zone=TIME_ZONE):
        """Give a node's cluster a time zone, by default that of the tests' Camunda 7."""
        return self.post(self.url.replace("/engine-rest", "/view/v1/time-zone"), time_zone=zone)

    def deploy(self, content, file_name="model.bpmn"):
        return self.deploy_files({file_name: content})

    def deploy_files(self, files, **options):
        parts = {name: (name, content) for name, content in files.items()}
        fields = {name.replace("_", "-"): value for name, value in options.items()}
        return self._read(self.send("POST", "deployment/create", files=parts, data=fields))

    def start(self, name, business_key=None, variables=None):
        return self.post(f"process-definition/key/{name}/start", businessKey=business_key, variables=variables)["id"]

    def fetch(self, *names, worker="ada", limit=100, wait_ms=None, **options):
        topics = [{"topicName": name, "lockDuration": 600_000, **options} for name in names]
        body = {"workerId": worker, "maxTasks": limit, "asyncResponseTimeout": wait_ms, "usePriority": True}
        return self.post("external-task/fetchAndLock", topics=topics, **body)

    def report(self, task, action, **members):
        """Return the status of a worker's report."""
        return self.status(f"external-task/{task['id']}/{action}", **{"workerId": task["workerId"], **members})

    def variables(self, instance):
        return self.get(f"process-instance/{instance}/variables", deserializeValues=False)


def open_task(api, name, task=DOCUMENTED, variables=None):
    api.deploy(model(name, task))
    (task_id,) = api.ids("task", processInstanceId=api.start(name, variables=variables))
    return f"task/{task_id}"


def with_scopes(issuer, *scopes):
    token = issuer.token(aud=[f"{AUDIENCE}/scoped"], scope=" ".join(scopes), sub=CLIENT_ID)
    return {"authorization": f"Bearer {token}"}


def assert_refused(response, status, text):
    assert (response.status_code, response.headers["content-type"]) == (status, "application/json"), response.text
    assert response.json()["type"].endswith("Exception")
    assert text in response.json()["message"]
