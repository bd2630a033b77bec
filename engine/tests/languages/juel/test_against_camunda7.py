"""Expressions have the same values and types as in a real Camunda 7.24.0, and fail where they fail there."""

import json
from datetime import datetime

import pytest
from flowplane_engine.languages.feel import EvaluationError
from tests.languages.juel.examples import FAILURES, RESULTS
from tests.languages.juel.generator import generate
from tests.languages.juel.harness import LIST, VARIABLES, compute
from tests.servers.camunda7 import TIME_ZONE, decode_java, running_camunda7

pytestmark = pytest.mark.servers

MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL"
    xmlns:camunda="http://camunda.org/schema/1.0/bpmn" targetNamespace="tests">
  <process id="probe" isExecutable="true">
    <startEvent id="start"/>
    <sequenceFlow id="first" sourceRef="start" targetRef="evaluate"/>
    <serviceTask id="evaluate" camunda:expression="${probe.evaluate(execution, texts)}"/>
    <sequenceFlow id="second" sourceRef="evaluate" targetRef="wait"/>
    <receiveTask id="wait"/>
  </process>
</definitions>"""
BATCH = 200


@pytest.fixture(scope="module")
def camunda():
    with running_camunda7({"camunda.bpm.history-level": "none"}) as client:
        client.post("/deployment/create", files={"probe": ("probe.bpmn", MODEL)}).raise_for_status()
        yield client


def write_variable(value, stored_type):
    name, _, class_name = stored_type.partition(":")
    if name in ("Json", "Object"):
        value = json.dumps(value)
    info = {"objectTypeName": class_name, "serializationDataFormat": "application/json"}
    return {"value": value, "type": name, "valueInfo": info}


def normalize(value, stored_type):
    """Return a result in a form that can be compared. The class of an Object is a documented difference."""
    if stored_type == "Date":
        return datetime.fromisoformat(value), stored_type
    if stored_type == "Double":
        value = float(value)
    return json.dumps(value), stored_type.partition(":")[0]


def read_result(variable):
    # That a variable cannot hold NaN or infinity is a documented difference.
    if variable is None or (variable["type"] == "Double" and isinstance(variable["value"], str)):
        return None
    if variable["type"] in ("Json", "Object"):
        return normalize(json.loads(variable["value"]), variable["type"])
    return normalize(variable["value"], variable["type"])


def ask_camunda(camunda, texts):
    """Yield the result of each text, which is None after an error, and the error."""
    for start in range(0, len(texts), BATCH):
        batch = texts[start : start + BATCH]
        variables = {name: write_variable(*it) for name, it in (VARIABLES | {"texts": (batch, LIST)}).items()}
        started = camunda.post("/process-definition/key/probe/start", json={"variables": variables})
        assert started.is_success, started.text
        response = camunda.get(f"/process-instance/{started.json()['id']}/variables?deserializeValues=false")
        found = {name: decode_java(camunda, variable) for name, variable in response.json().items()}
        for position in range(len(batch)):
            yield read_result(found.get(f"result{position}")), found.get(f"error{position}", {}).get("value")


def ask_ours(text):
    try:
        return normalize(*compute(text, zone=TIME_ZONE))
    except EvaluationError:
        return None


def list_differences(camunda, texts):
    answers = zip(texts, map(ask_ours, texts), ask_camunda(camunda, texts), strict=True)
    return [(text, ours, theirs, error) for text, ours, (theirs, error) in answers if ours != theirs]


def test_generated_expressions_have_the_same_results(camunda):
    texts = generate(seed=1, count=3000)
    assert list_differences(camunda, texts) == []
    assert sum(ask_ours(text) is not None for text in texts) >= 2000


def test_the_examples_of_the_quick_tests_have_the_same_results(camunda):
    assert list_differences(camunda, [example[0] for example in (*RESULTS, *FAILURES)]) == []
