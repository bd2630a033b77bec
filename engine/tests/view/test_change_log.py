"""On real nodes, the change log names the author of every API, outlives its files, and can be erased."""

import errno
import shutil
from base64 import b64encode
from contextlib import contextmanager

import pytest
from flowplane_engine.protocol.messages import DRAFTS_FOLDER, SETTINGS_FOLDERS, Section, ViewSettings
from flowplane_engine.view.app import View
from flowplane_engine.view.change_log.fields import SECTIONS
from flowplane_engine.view.change_log.log import read_own
from flowplane_engine.view.history.tables.database import connect
from pyzeebe.proto import gateway_pb2 as pb
from tests.languages.bpmn import build as b
from tests.node.canary import list_files_with_data
from tests.node.cells.cells import Cells
from tests.node.gateway.tokens import AUDIENCE, Issuer, make_key
from tests.node.rest.client import result_of
from tests.view.client import ViewClient
from tests.view.scenario import ViewScenario
from tests.view.settings import change

from tests.waiting import wait_until


def model(process_id):
    return b.process(b.start(), b.task("idle"), process_id=process_id)


def test_every_section_is_logged_or_is_no_setting_of_the_cluster():
    personal = {Section.TASK_COLUMNS, DRAFTS_FOLDER}
    bookkeeping = {Section.ERASURES, Section.RETIRED_CHANNELS, Section.FIRST_CELL}
    assert set(SECTIONS) == {*Section, *SETTINGS_FOLDERS} - personal - bookkeeping


@pytest.mark.parametrize("is_stored", [False, True])
@pytest.mark.parametrize(
    ("method", "path", "member", "values"),
    [("PATCH", "retention", "event_days", (8, 9)), ("PUT", "secrets/KEY", "value", ("first-value", "second-value"))],
)
def test_after_a_crash_only_a_stored_change_has_an_entry(tmp_path, is_stored, method, path, member, values):
    scenario = ViewScenario(settings=ViewSettings(str(tmp_path)))
    view = scenario.view
    scenario.request(path, method=method, body={member: values[0]})
    scenario.wait(1)
    left_by_crash = connect(":memory:")

    @contextmanager
    def crash_while_recording(*change):
        with view.change_log.recording(*change):
            scenario.database.backup(left_by_crash)
            if not is_stored:
                raise OSError(errno.ENOSPC, "The setting is never written")
            yield

    view.store.watch = crash_while_recording
    view.reload()
    scenario.request(path, method=method, body={member: values[1]})
    assert len(read_own(left_by_crash)) == 2

    View(left_by_crash, view.follower.progress, view.settings, None)

    assert len(read_own(left_by_crash)) == 1 + is_stored


@pytest.mark.faults
def test_every_api_names_its_author_also_from_another_cell(tmp_path):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    options = "--view", "yes", "--token-keys", str(issuer.path), "--audience", AUDIENCE
    with Cells(tmp_path, *options) as cluster, ViewClient(cluster.nodes[1].port, retries=True) as client:
        gateway = cluster.nodes[1].gateway

        def sign_in(name):
            client.http.headers["authorization"] = header = f"Bearer {issuer.token(sub=name)}"
            return [("authorization", header)]

        sign_in("rest")
        client.deploy(model("a"))
        client.post("cluster-variables/global", name="limit", value=5000)
        request = pb.DeployResourceRequest(resources=[pb.Resource(name="b.bpmn", content=model("b"))])
        key = gateway.DeployResource(request, metadata=sign_in("grpc")).key
        gateway.DeleteResource(pb.DeleteResourceRequest(resourceKey=key), metadata=sign_in("grpc"))
        request = pb.DeployProcessRequest(processes=[pb.ProcessRequestObject(name="c.bpmn", definition=model("c"))])
        gateway.DeployProcess(request, metadata=sign_in("old-grpc"))
        sign_in("camunda7")
        root = client.http.base_url.copy_with(path="/engine-rest")
        created = result_of(client.http.post(f"{root}/deployment/create", files={"d": ("d.bpmn", model("d"))}))
        (definition,) = created["deployedProcessDefinitions"]
        result_of(client.http.delete(f"{root}/process-definition/{definition}"))
        sign_in("view")
        change(
            client, "POST", "deployments", files=[{"name": "e.bpmn", "content_base64": b64encode(model("e")).decode()}]
        )
        change(client, "POST", "job-limits", type="pay", concurrent_jobs=1)
        change(client, "PATCH", "retention", event_days=9)

        assert [(it["changed_by"], it["kind"]) for it in reversed(client.ask("changes")["items"])] == [
            ("rest", "deployment"),
            ("rest", "cluster_variable"),
            ("grpc", "deployment"),
            ("grpc", "model_deletion"),
            ("old-grpc", "deployment"),
            ("camunda7", "deployment"),
            ("camunda7", "model_deletion"),
            ("view", "deployment"),
            ("view", "job_limit"),
            ("view", "retention"),
        ]


@pytest.mark.faults
def test_the_log_outlives_the_views_file(node, client):
    client.deploy(model("a"))
    change(client, "PATCH", "retention", event_days=9)
    expected = client.ask("changes")["items"]

    node.stop()
    shutil.rmtree(node.folder / "view")
    node.start()

    assert (client.ask("changes")["items"], len(expected)) == (expected, 2)


@pytest.mark.faults
def test_an_erasure_removes_its_key_from_earlier_values(node, client):
    for value in ('["canary-7"]', "[]", '["other"]'):
        change(client, "POST", "cluster-variables", name="blocked", value=value)

    path = "erasures/" + change(client, "POST", "erasures", business_key="canary-7")["id"]

    wait_until(lambda: client.ask(path)["state"] == "clean")
    assert [it["is_erased"] for it in client.ask("changes")["items"]] == [False, True, True]
    assert list_files_with_data(node.folder) == []
