"""A script task's warning names what its script needs beyond the example worker."""

import time
from xml.sax.saxutils import escape

import pytest
from flowplane_engine.languages.bpmn.camunda7.script_needs import list_changed, list_needs
from tests.core.camunda7.build import Camunda7, line, node, tag

STORE_DATE = "execution.setVariable(a, new Date("


def list_warnings(script, language="JavaScript"):
    task = node("scriptTask", "it", tag("script", escape(script)), scriptFormat=language)
    return Camunda7(line(task)).deployed[0].warnings


def test_the_report_names_what_the_worker_lacks():
    _, warning = list_warnings('execution.setBusinessKey(Java.type("java.util.UUID").randomUUID())')

    assert warning[:2] == ("it", "MISSING_IN_WORKER")
    assert "uses java.util.UUID, execution.setBusinessKey, randomUUID(), which" in warning.message


def test_a_script_within_the_worker_only_needs_the_worker():
    warnings = list_warnings('execution.setVariable("role", result.get("role"));')

    assert [it.code for it in warnings] == ["NEEDS_WORKER"]


def test_the_report_says_that_the_worker_lacks_another_language():
    (warning,) = list_warnings("println names.collect { it }", "groovy")

    assert "The example worker runs only JavaScript" in warning.message


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("var system = java.lang.System; system.getenv('A')", ["java.lang.System", "getenv()"]),
        ("new com.acme.Mailer()", ["com.acme.Mailer"]),
        ("Java.from(names); Java.type(name)", ["Java.from", "Java.type"]),
        (
            "execution\n  .getProcessEngineServices().getRuntimeService()",
            ["execution.getProcessEngineServices", "getRuntimeService()"],
        ),
        ("execution.tenantId", ["execution.tenantId"]),
        ("execution.businessKey", ["execution.businessKey"]),
        ("execution.setVariable('at', new Date(day.getTime() + 1))", ["new Date() as a variable's value"]),
        (
            "execution.setVariable('at', new Date().toISOString()); execution.setVariable('at', new java.util.Date())",
            [],
        ),
        ("names.stream().count() + name.length()", ["stream()", "count()", "length()"]),
        ("mailService.send(XML(text))", ["send()", "XML()"]),
        ("`Dear ${customer.getName()}`", ["getName()"]),
        ("var quote = /[\"']/; load('a.js')", ["load()"]),
        ("var half = total / 2; due.plusDays(half) / 2", ["plusDays()"]),
        ("if (order.isOpen()) { print(1) }", ["isOpen()"]),
        ("// execution.tenantId\n/* a.b() */ 'java.util.UUID' + \"it's a.b()\" + 'execution.x'", []),
        ("var List = Java.type('java.util.ArrayList'); new List().add(new java.util.HashMap())", []),
        ("throw new org.camunda.bpm.engine.delegate.BpmnError('NO')", []),
        ("function twice(f) { return f(f(1)) } var a = {next: (b) => b, own(c) { return c }}; twice(a.own(1))", []),
        ("var org = JSON.parse(text); org.name.toUpperCase() + Math.round(new Date().getTime())", []),
    ],
)
def test_what_a_script_needs(script, expected):
    assert list_needs(script) == expected


@pytest.mark.parametrize(
    "part", ['"', "'\\", "/*", "`${", "(/", "a.", "a", "( ", "(a,", "java.", "a ", "'a.b", STORE_DATE]
)
def test_a_long_broken_script_is_read_quickly(part):
    began = time.process_time()

    list_needs(part * (30_000 if len(part) < 10 else 3000))

    assert time.process_time() - began < 2


@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("lines.reverse(); tags.fill(0); order.close()", ["lines", "tags", "order"]),
        ("lines.get(lines.size() - 1) . setCount (Math.abs(queue.pop()))", ["lines", "queue"]),
        ("order.prop('paid', true)", ["order"]),
        ("delete order.note; Object.assign(line, { count: 1 })", ["order", "line"]),
        ("order.prop('lines').elements().get(0).prop('id').numberValue()", []),
        ("Math.max(order.getLines().size(), JSON.parse(text.trim()).count); console.log(name.toUpperCase())", []),
        ("a?.lines.add?.(1); ++b.count; c.count ??= 2; d.lines[at[0]].count = 1; e['setX'](1)", list("acdeb")),
        ("throw new org.camunda.bpm.engine.delegate.BpmnError(order.count <= 1 ? 'few' : 'many')", []),
        ("var found = []; found.push(order.isPaid())", []),
        ("(a || b.items).add(1)", ["a", "b"]),
        ("function f() { return (ok ? a : b).total = 1 }", ["ok", "a", "b"]),
        ("if (a) total = (a + b).toFixed(2) + (new Date()).setHours(0)", []),
    ],
)
def test_a_call_may_change_its_object_unless_it_is_known_to_only_read(script, expected):
    assert list_changed(script) == expected
