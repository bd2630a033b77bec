"""A bundle has the versions that an instance would call, and names each call that it cannot follow."""

import pytest
from flowplane_engine.previews import bundles
from flowplane_engine.previews.contents import list_models
from flowplane_engine.protocol.refusals import Refused
from tests.core.scenario import Scenario
from tests.core.versions import child, deploy, form, rule
from tests.languages.bpmn import build as b
from tests.languages.dmn.build import decision_task


def caller(called, process_id="parent", **binding):
    settings = b.tag("zeebe:calledElement", processId=called, **binding)
    return b.process(b.start(), b.element("callActivity", "call", extensions=settings), process_id=process_id)


def collect(scenario, process_id="parent"):
    state = scenario.engine.state
    return bundles.collect_bundle(state, state.latest[process_id].key)


@pytest.mark.parametrize(
    ("called", "binding", "version"),
    [
        ("child", {}, 3),
        ("child", {"bindingType": "deployment"}, 1),
        ("=name", {"bindingType": "deployment"}, 1),
        ("child", {"bindingType": "versionTag", "versionTag": "stable"}, 2),
    ],
)
def test_bindings_choose_the_version(called, binding, version):
    scenario = Scenario()
    deploy(scenario, caller(called, **binding), child("one"))
    deploy(scenario, child("two", "stable"))
    deploy(scenario, child("three"))
    files, omissions = collect(scenario)
    assert [(it["id"], it["version"]) for it in files.values()] == [("parent", 1), ("child", version)]
    assert len({it["name"] for it in files.values()}) == 2
    assert omissions == []


def test_calls_are_followed_through_other_processes_up_to_a_deployments_limit(monkeypatch):
    review = b.element("userTask", "review", extensions=b.tag("zeebe:formDefinition", formId="form"))
    back = b.element("callActivity", "back", extensions=b.tag("zeebe:calledElement", processId="parent"))
    middle = b.process(b.start(), decision_task("decide", "rule"), review, back, process_id="middle")
    needed = {caller("middle"), middle, rule("a"), form("a")}
    scenario = Scenario()
    deploy(scenario, *needed, child("unrelated"))
    assert collect(scenario)[0].keys() == needed
    monkeypatch.setattr(bundles, "MAX_FILES", 3)
    with pytest.raises(Refused, match="deploy them in parts"):
        collect(scenario)


def test_another_process_of_the_same_file_brings_what_it_calls():
    sibling = b'<process id="plain" isExecutable="true"><startEvent id="begin"/></process></definitions>'
    scenario = Scenario()
    deploy(scenario, caller("child").replace(b"</definitions>", sibling), child("one"))
    assert [it["id"] for it in collect(scenario, "plain")[0].values()] == ["plain", "child"]


@pytest.mark.parametrize(("called", "words"), [("=name", "An expression chooses"), ("gone", "missing in the source")])
def test_a_call_that_cannot_be_followed_is_named(called, words):
    scenario = Scenario()
    deploy(scenario, caller(called))
    (omission,) = collect(scenario)[1]
    assert words in omission


@pytest.mark.parametrize("content", [b"", b"\xff<", b"[]", b'{"id": 1}', rb'{"id": "\ud800"}', b"<a><process/></a>"])
def test_an_unfinished_file_has_no_models(content):
    assert list_models(content) == list_models(content, is_form=True) == []
