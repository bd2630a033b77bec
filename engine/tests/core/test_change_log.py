"""The first partition logs its changes within limits, and without a new data format."""

from flowplane_engine.core.commands.engine_settings import read_settings
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.limits.memory_limits import Limits
from flowplane_engine.core.records.changes import Author
from flowplane_engine.core.records.requests import ClusterVariable, Controls, JobAmount
from flowplane_engine.node.routes.job_limit_routes import JobLimitInput
from tests.core.scenario import Scenario
from tests.node.process import ONE_TASK

ANN = Author("ann")


def test_a_deployment_is_logged_once_and_survives_a_snapshot():
    scenario = Scenario()
    for _ in range(2):
        scenario.do(scenario.engine.deploy, [("a.bpmn", ONE_TASK)], author=ANN)
    state = Engine.restore(scenario.engine.snapshot()).state
    assert [(it.author, it.before, it.after) for it in state.changes] == [
        ("ann", None, {"Version of process process": "1"})
    ]
    assert state.format == 1


def test_a_busy_or_large_variable_displaces_only_its_own_entries():
    engine = Engine()
    for name, count, size in (("quiet", 1, 1), ("busy", 150, 1), ("large", 20, 100_000)):
        for number in range(count):
            engine.change_cluster_variable(ClusterVariable(name, value=b'"%d%b"' % (number, b"x" * size)), author=ANN)
    assert [it.subject for it in engine.state.changes] == ["quiet", *["busy"] * 100, *["large"] * 2]


def test_many_variables_displace_no_deployment():
    engine = Engine()
    engine.deploy([("a.bpmn", ONE_TASK)], author=ANN)
    for number in range(510):
        for value in (b"1", b""):
            engine.change_cluster_variable(ClusterVariable(f"v{number}", value=value), author=ANN)
    assert [it.kind for it in engine.state.changes] == ["deployment", *["cluster_variable"] * 1000]


def test_entries_have_all_that_a_person_can_set():
    engine = Engine()
    engine.set_job_limit("pay", JobAmount(1), author=ANN)
    assert {"type", *engine.state.changes[0].after} == set(JobLimitInput.__struct_fields__)
    # The tenant id is no setting: it is a part of the first deployment, which has its entry.
    # Nor is an import, whose steps are in the audit trail.
    logged = {*Limits._fields, *read_settings(Controls()), "paused", "time_zone", "job_type_lists"}
    assert set(Controls.__struct_fields__) == {*logged, "pauses", "tenant_id", "current_import"}


def test_settings_and_job_types_are_logged_when_they_change():
    engine = Engine()
    for revision in 1, 2:
        engine.change_settings({"unique_business_ids": True}, author=ANN)
        engine.store_job_type_list("client", ["pay"], revision, author=ANN)
    assert [(it.kind, it.subject, it.author, it.after) for it in engine.state.changes] == [
        ("engine_settings", "", "ann", {"unique_business_ids": "true"}),
        ("job_types", "client", "ann", {"job_types": '["pay"]'}),
    ]


def test_a_process_and_a_form_with_one_id_are_named_once():
    engine = Engine()
    form = b'{"id": "process", "type": "default", "components": []}'
    engine.deploy([("a.bpmn", ONE_TASK), ("a.form", form)], author=ANN)
    assert [(it.subject, len(it.versions)) for it in engine.state.changes] == [("process", 2)]
