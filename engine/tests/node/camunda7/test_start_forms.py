"""Start forms, deployed HTML forms and diagrams. Camunda 7 passes these tests too."""

from tests.node.camunda7.client import REVIEW, model, step, typed, values

FIELDS = """<extensionElements><camunda:formData>
    <camunda:formField id="count" type="long" defaultValue="5"/>
    <camunda:formField id="who" type="string">
        <camunda:validation><camunda:constraint name="required"/></camunda:validation></camunda:formField>
    </camunda:formData></extensionElements>"""


def with_form(file, attributes):
    return file.replace(b'id="start"', f'id="start" {attributes}'.encode())


def test_a_form_key_finds_the_page_of_the_latest_deployment(api, name):
    key = "embedded:deployment:forms/a.html"
    setting = f'camunda:formKey="{key}"'
    files = {"a.bpmn": with_form(model(name, step("userTask", "fill", setting)), setting), f"a.{name}.png": b"image"}
    path = f"process-definition/key/{name}"

    for page in (b"<old/>", b"<new/>"):
        api.deploy_files(files | {"forms/a.html": page})

    assert api.get(f"{path}/startForm") == {"key": key, "camundaFormRef": None, "contextPath": None}
    assert api.send("GET", f"{path}/deployed-start-form").content == b"<new/>"
    (task,) = api.ids("task", processInstanceId=api.start(name))
    assert api.send("GET", f"task/{task}/deployed-form").content == b"<new/>"
    diagram = api.send("GET", f"{path}/diagram")
    assert diagram.content == b"image"
    assert diagram.headers["content-type"] == "image/png"
    api.deploy(files["a.bpmn"], "a.bpmn")
    assert api.send("GET", f"task/{task}/deployed-form").content == b"<new/>"


def test_a_form_reference_finds_its_form(api, name):
    file = with_form(model(name), f'camunda:formRef="{name}" camunda:formRefBinding="latest"')
    (definition,) = api.deploy_files({"a.bpmn": file, "a.form": f'{{"id": "{name}"}}'})["deployedProcessDefinitions"]
    path = f"process-definition/{definition}"
    assert api.get(f"{path}/startForm")["camundaFormRef"] == {"key": name, "binding": "latest", "version": None}
    assert api.get(f"{path}/deployed-start-form") == {"id": name}


def test_a_process_may_have_no_form_and_no_diagram(api, name):
    api.deploy(model(name))
    path = f"process-definition/key/{name}"
    assert api.get(f"{path}/startForm")["key"] is None
    assert api.get(f"{path}/form-variables") == {}
    assert [api.send("GET", f"{path}/{it}").status_code for it in ("deployed-start-form", "diagram")] == [400, 204]


def test_a_generated_form_has_defaults_and_constraints(api, name):
    api.deploy(model(name, REVIEW, trigger=FIELDS))
    path = f"process-definition/key/{name}"
    assert api.get(f"{path}/form-variables") == {"count": typed("Long", 5), "who": typed("String", None)}
    assert api.status(f"{path}/submit-form", variables={}) >= 400

    instance = api.post(f"{path}/submit-form", variables=values(who="ada"), businessKey=name)

    assert instance["businessKey"] == name
    assert api.variables(instance["id"]) == {"count": typed("Long", 5), "who": typed("String", "ada")}
