"""Lets one instance go on in Camunda 7, and an equal one in the cluster after its import."""

import json

from tests.core.camunda7.build import line, listener, node
from tests.node.camunda7.client import AS_JSON, typed
from tests.node.rest.client import result_of

_PROBE = line(
    node("serviceTask", "evaluate", c_expression="${probe.evaluate(execution, texts)}"),
    node("receiveTask", "wait"),
    process_id="probe",
)


def ask_camunda(theirs, variables, expressions):
    """Return the variable that each expression gives in Camunda 7, if that is a single value."""
    deployment = theirs.deploy(_PROBE)["id"]
    texts = json.dumps([f"${{{it}}}" for it in expressions])
    given = variables | {"texts": typed("Object", texts, objectTypeName="java.util.ArrayList", **AS_JSON)}
    found = theirs.variables(theirs.start("probe", variables=given))
    result_of(theirs.send("DELETE", f"deployment/{deployment}", params={"cascade": True}))
    results = {text: found.get(f"result{position}") for position, text in enumerate(expressions)}
    return {text: result for text, result in results.items() if result and result["type"] != "Object"}


def assign(element_id, expressions):
    """Return a task that sets variables to the values of expressions, one after the other."""
    listeners = (listener("end", f"execution.setVariable('{name}', {text})") for name, text in expressions.items())
    return node("task", element_id, *listeners)


def decide(decision_id):
    """Return a task that sets a variable with a decision's id to its result."""
    settings = {"c_decisionRef": decision_id, "c_resultVariable": decision_id, "c_mapDecisionResult": "singleEntry"}
    return node("businessRuleTask", f"decide-{decision_id}", **settings)


def run_twins(engines, variables, *steps):
    """Return the new variables that are no Objects after the steps: those of the source, and those of the cluster."""
    theirs, ours = engines.theirs, engines.ours
    theirs.deploy(line(node("userTask", "before"), *steps, node("userTask", "after")))
    stays, moves = (theirs.start("process", variables=variables) for _ in range(2))
    expected = _go_on(theirs, stays, variables)
    result_of(theirs.send("DELETE", f"process-instance/{stays}"))
    engines.move()
    return expected, _go_on(ours, moves, variables)


def _go_on(api, instance, given):
    (task,) = api.ids("task", processInstanceId=instance)
    api.post(f"task/{task}/complete")
    assert [it["incidentMessage"] for it in api.get("incident", processInstanceId=instance)] == []
    found = api.variables(instance)
    return {
        name: (it["value"], it["type"]) for name, it in found.items() if name not in given and it["type"] != "Object"
    }
