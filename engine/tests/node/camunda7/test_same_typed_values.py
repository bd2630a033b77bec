"""`getVariableTyped` keeps a variable's type. In the suite `servers`, Camunda 7 must pass these tests too."""

from tests.node.camunda7.client import EACH_TYPE, REVIEW, external, model, step, typed, values

SCAN = typed("File", "aGk=", filename="a.txt", mimeType="text/plain")
LISTED_SCAN = SCAN | {"value": None}


def parameters(direction, **expressions):
    tag = f"camunda:{direction}Parameter"
    return "".join(f'<{tag} name="{name}">${{{text}}}</{tag}>' for name, text in expressions.items())


def mapping(content):
    return f"<camunda:inputOutput>{content}</camunda:inputOutput>"


def test_a_file_passes_through_parameters(api, name):
    inputs = parameters("input", given="execution.getVariableTyped('scan')")
    outputs = parameters("output", copy="execution.getVariableLocalTyped('given', false)")
    api.deploy(model(name, external(name, extensions=mapping(inputs + outputs)), REVIEW))
    instance = api.start(name, variables={"scan": SCAN})

    (task,) = api.fetch(name)
    assert task["variables"]["given"] == LISTED_SCAN
    assert api.send("GET", f"execution/{task['executionId']}/localVariables/given/data").content == b"hi"
    api.report(task, "complete")

    assert api.variables(instance)["copy"] == LISTED_SCAN
    assert api.send("GET", f"process-instance/{instance}/variables/copy/data").content == b"hi"


def test_each_type_is_kept(api, name):
    copies = {f"{key}2": f"execution.getVariableTyped('{key}', false)" for key in EACH_TYPE}
    api.deploy(model(name, external(name, extensions=mapping(parameters("input", **copies)))))
    api.start(name, variables=EACH_TYPE)

    (task,) = api.fetch(name)

    assert {key: task["variables"][f"{key}2"] for key in EACH_TYPE} == EACH_TYPE


def test_a_typed_value_has_properties(api, name):
    results = {
        "execution.getVariableTyped('large').value": typed("Long", 5),
        "execution.getVariableTyped('scan').filename": typed("String", "a.txt"),
        "execution.getVariableTyped('scan').getMimeType()": typed("String", "text/plain"),
        "execution.getVariableTyped('absent')": typed("Null", None),
        "empty execution.getVariableTyped('nothing')": typed("Boolean", False),
        "flag ? execution.getVariableTyped('scan') : null": LISTED_SCAN,
    }
    inputs = parameters("input", **{f"r{number}": text for number, text in enumerate(results)})
    api.deploy(model(name, external(name, extensions=mapping(inputs))))
    api.start(name, variables=EACH_TYPE | {"scan": SCAN})

    (task,) = api.fetch(name)

    assert {text: task["variables"][f"r{number}"] for number, text in enumerate(results)} == results


def test_a_condition_follows_the_variable_that_it_reads_with_its_type(api, name):
    condition = "<condition>${execution.getVariableTyped('paid', false).value}</condition>"
    wait = step(
        "intermediateCatchEvent", "wait", "", f"<conditionalEventDefinition>{condition}</conditionalEventDefinition>"
    )
    api.deploy(model(name, wait, REVIEW))
    instance = api.start(name, variables=values(paid=False))

    api.put(f"process-instance/{instance}/variables/paid", value=True)

    assert len(api.get("task", processInstanceId=instance)) == 1
