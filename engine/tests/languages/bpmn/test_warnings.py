"""What a file asks for in vain is reported, and the file still deploys."""

import pytest
from flowplane_engine.languages.bpmn.dialects import READ_AS_CAMUNDA8
from flowplane_engine.languages.bpmn.reader import ModelError, find_warnings
from tests.languages.bpmn import build as b

PRODUCTS = {
    "Camunda 7": "http://camunda.org/schema/1.0/bpmn",
    "Operaton": "http://operaton.org/schema/1.0/bpmn",
    "CIB seven": "http://cibseven.org/schema/1.0/bpmn",
    "Flowable": "http://flowable.org/bpmn",
    "Activiti": "http://activiti.org/bpmn",
}


def warnings_of(file):
    (process,) = b.read_resource(file)
    assert find_warnings(file, process.id) == process.warnings
    return process.warnings


def start_with(name, value, event=None):
    return b.start("it", event, extensions=b.tag("zeebe:properties", b.tag("zeebe:property", name=name, value=value)))


def foreign(product, content):
    return f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">
        <process id="p" xmlns:x="{PRODUCTS[product]}" x:historyTimeToLive="1"><startEvent id="s" x:asyncBefore="true"/>
        {content}</process></definitions>""".encode()


@pytest.mark.parametrize("product", PRODUCTS)
def test_another_products_settings_are_named(product):
    listener = b.extension('<x:taskListener class="Check"/><x:formData/>')
    *of_file, warning = warnings_of(
        foreign(product, f'<userTask id="it" x:assignee="ada" x:dueDate="">{listener}</userTask>')
    )
    message = f"The user task 'it' has settings for {product}, which are ignored: assignee, taskListener."
    assert warning == ("it", "OTHER_PRODUCT", message)
    is_readable = product not in ("Flowable", "Activiti")
    assert of_file == [("", "OTHER_PRODUCT", READ_AS_CAMUNDA8)] * is_readable
    with pytest.raises(ModelError, match="has no implementation" if is_readable else f"made for {product}"):
        b.read_resource(foreign(product, '<serviceTask id="it" x:topic="pay"/>'))


@pytest.mark.parametrize(
    ("path", "code", "text"),
    [
        ([b.start(), b.service_task("it", "io.camunda:slack:1")], "NEEDS_WORKER", "io.camunda:slack:1"),
        ([start_with("inbound.type", "io.camunda:connector-kafka-inbound:1")], "NEEDS_RUNTIME", "kafka"),
        ([b.start(), b.service_task("it", "io.camunda:slack:1")], "NEEDS_WORKER", "its own secrets"),
        ([start_with("inbound.type", "other")], "NEEDS_RUNTIME", "or start the instance"),
        ([start_with("inbound.type", "other", b.message("m"))], "NEEDS_RUNTIME", "or publish the message"),
        ([start_with("publicAccess", "true")], "IGNORED_SETTING", "public form"),
        ([b.start("it", extensions='<zeebe:formDefinition formKey="k"/>')], "IGNORED_SETTING", "embedded form"),
        ([b.start("it", extensions="<zeebe:novel><zeebe:part/></zeebe:novel>")], "UNKNOWN_SETTING", "zeebe:novel"),
        ([b.start("it", **{"zeebe:novel": "1"})], "UNKNOWN_SETTING", "zeebe:novel"),
        ([b.start(), b.user_task("it", assignment={"asignee": "ada"})], "UNKNOWN_SETTING", "@asignee"),
        ([b.start(), b.service_task("it", kind="task")], "IGNORED_SETTING", "zeebe:taskDefinition"),
        ([b.start(), b.service_task("it", kind="endEvent")], "IGNORED_SETTING", "creates no job"),
        ([b.start(), b.user_task("it", content='<potentialOwner name="a"/>')], "IGNORED_SETTING", "potential owner"),
        ([b.start("it", b.timer(cycle="R/2030-01-01T10:00:00+01:00[CET]/P1D"))], "IGNORED_SETTING", "summer time"),
        ([b.start("it", b.timer(date="2030-01-01T10:00:00[Europe/Berlin]"))], "IGNORED_SETTING", "read as UTC"),
        ([b.start(), b.parallel("fork"), b.when("=a", "it"), b.end()], "IGNORED_SETTING", "to 'end' has a condition"),
    ],
)
def test_each_kind_names_its_element(path, code, text):
    (warning,) = warnings_of(b.process(*path))
    assert warning[:2] == ("it", code)
    assert text in warning.message


def test_events_that_only_resemble_each_other_are_portable():
    inner = b.event_subprocess("inner", b.start("failed", b.error("E")))
    noticed = b.event_subprocess("noticed", b.start("changed", b.message("changed", "=own")))
    scope = b.subprocess("scope", b.start("in"), [inner], [noticed], inputs={"id": "= id", "own": "=1"})
    events = b.error("E"), b.error(), b.escalation("E"), b.message("paid", "=id"), b.timer("PT1H"), b.timer("PT2H")
    boundary_events = ([b.boundary(f"event-{number}", "scope", event)] for number, event in enumerate(events))
    assert not warnings_of(b.process(b.start(), scope, *boundary_events))


def test_a_process_that_is_left_out_is_named():
    sketch = b.definition(b.start("other"), process_id="sketch", executable=False)
    assert [it[:2] for it in warnings_of(b.resource(b.definition(b.start()), sketch))] == [("sketch", "NOT_EXECUTABLE")]


def test_supported_settings_pass_silently():
    for cycle in ("@daily", "R/P1D", "R/2030-01-01T10:00:00[UTC]/P1D", "R/2030-01-01T10:00:00[Europe/Berlin]/P1D"):
        assert not warnings_of(b.process(b.start("it", b.timer(cycle=cycle))))
    pay = b.service_task("pay", loop=b.loop("=bills", item="bill"), **{"zeebe:modelerTemplate": "pay"})
    check = b.user_task("check", native=True, assignment={"assignee": "ada"}, priority="1")
    assert not warnings_of(b.process(b.start(), pay, check, b.catch("paid", b.message("m", "=id")), b.call("c", "p")))
