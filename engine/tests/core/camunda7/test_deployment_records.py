"""The records of deployments are atomic and bounded, and outlast replays and snapshots."""

import pytest
from flowplane_engine.core.commands.deployment_records import MAX_RECORD_BYTES, DeploymentDetails
from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from tests.node.camunda7.client import REVIEW, model

MODELS = [("order.bpmn", model("order", REVIEW))]
PAGE = [("a.html", b"<form/>")]


def deploy(engine, models=MODELS, **details):
    return engine.deploy_named(models, DeploymentDetails(**details))[0]


def test_a_replay_and_a_snapshot_have_the_record_and_the_tenant():
    engine = Engine()
    record = deploy(engine, name="shop", tenant_id="north", other_files=PAGE)
    replayed = Engine()

    replayed.apply_all(engine.take_events())

    for state in (replayed.state, Engine.restore(engine.snapshot()).state):
        assert state.deployments == {record.key: record}
        assert state.last_key == record.key
        assert state.controls.tenant_id == "north"
        assert state.attachments.count == 1


def test_an_application_that_deploys_at_each_start_adds_nothing():
    engine = Engine()
    first = deploy(engine, other_files=PAGE)
    engine.take_events()
    assert deploy(engine, other_files=PAGE) == first
    assert engine.take_events() == []


@pytest.mark.parametrize(
    ("models", "size", "text"), [([("a.bpmn", b"<")], 1, "cannot be deployed"), (MODELS, 2**21, "document_megabytes")]
)
def test_a_refused_deployment_leaves_nothing(models, size, text):
    engine = Engine()
    engine.set_limits({"document_megabytes": 1})
    engine.take_events()
    with pytest.raises(CommandRejected, match=text):
        deploy(engine, models, tenant_id="north", other_files=[("a.png", bytes(size))])
    assert engine.take_events() == []


def test_the_last_deletion_frees_the_files_and_the_tenant():
    engine = Engine()
    record = deploy(engine, tenant_id="typo", other_files=PAGE)

    engine.delete_deployment(record.key, record.versions)

    assert engine.state.attachments.count == 0
    deploy(engine, tenant_id="north")
    assert engine.state.controls.tenant_id == "north"


@pytest.mark.parametrize(("is_deleted", "expected"), [(False, "north"), (True, "")])
def test_another_interface_inherits_the_tenant_unless_its_deployment_is_the_first(is_deleted, expected):
    engine = Engine()
    record = deploy(engine, tenant_id="north")
    if is_deleted:
        engine.delete_deployment(record.key, record.versions)
    engine.deploy(MODELS, choice=DialectChoice.CAMUNDA7)
    assert engine.state.controls.tenant_id == expected


def test_a_borrowed_version_goes_with_its_last_deployment():
    engine = Engine()
    (deployed,) = engine.deploy(MODELS, choice=DialectChoice.CAMUNDA7)
    record = deploy(engine)
    assert engine.delete_deployment(deployed.model.key, ()) == []
    assert engine.delete_deployment(record.key, record.versions) == [deployed.model.key]


def test_a_full_list_drops_only_records_whose_files_later_ones_have():
    engine = Engine()
    long = "x" * (MAX_RECORD_BYTES // 2)
    deploy(engine, name=long, source="repeated")
    deploy(engine, name=long, source="with a page", other_files=PAGE)
    deploy(engine, name=long, source="latest")

    with pytest.raises(CommandRejected, match="Delete old deployments"):
        deploy(engine, name="further")

    assert [it.source for it in engine.state.deployments.values()] == ["with a page", "latest"]
