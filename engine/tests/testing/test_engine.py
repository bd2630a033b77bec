"""`--test`: its clock and purge, and that neither can reach real data."""

import os
import signal
import subprocess
import sys
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import grpc
import pytest
import urllib3
from flowplane_engine.node.settings import read_settings
from flowplane_engine.pytest_plugin.client import EngineRefused
from flowplane_engine.pytest_plugin.driver import EngineDriver
from pyzeebe.proto import gateway_pb2 as pb
from pyzeebe.proto.gateway_pb2_grpc import GatewayStub
from tests.languages.bpmn.build import end, loop, process, start, task
from tests.node.camunda7.client import REVIEW, model
from tests.node.process import ROOT
from tests.testing.models import VARIABLES, write_models

PAST = datetime(2020, 2, 1, tzinfo=UTC)


def refusal(engine, *request):
    with pytest.raises(EngineRefused) as caught:
        engine.request(*request)
    return caught.value.status


def test_due_timers_have_fired_when_the_clock_has_moved(engine):
    engine.request("PUT", "/v2/clock", {"timestamp": int(PAST.timestamp() * 1000)})
    engine.complete_jobs("pay")
    claim = engine.start("claim", VARIABLES)

    engine.advance_time(days=30, milliseconds=-1)
    claim.assert_waiting_at("approve")
    engine.advance_time(milliseconds=1)

    (found,) = engine.search("process-instances", state="COMPLETED")
    assert datetime.fromisoformat(found["endDate"]) == engine.now == PAST + timedelta(days=30)
    engine.request("POST", "/v2/clock/reset")
    assert abs(engine.now - datetime.now(UTC)) < timedelta(hours=1)


def test_postponed_steps_continue_while_the_clock_stands_still(flowplane, tmp_path):
    (tmp_path / "long.bpmn").write_bytes(process(start(), task("each", loop=loop("=items")), end()))
    flowplane.deploy(tmp_path / "long.bpmn")
    flowplane.pin_time(PAST)
    flowplane.timeout = 60

    flowplane.start("process", {"items": [0] * 2100}).assert_completed()


def test_batches_and_deletions_finish_while_the_clock_stands_still(engine):
    engine.pin_time(PAST)
    claim = engine.start("claim", VARIABLES)

    engine.command("/v2/process-instances/cancellation", {"filter": {"processDefinitionId": "claim"}})
    assert any(engine.search("batch-operations", state="COMPLETED") for _ in engine.attempts())
    engine.command(f"/v2/process-instances/{claim.key}/deletion")
    assert any(not engine.search("process-instances") for _ in engine.attempts())


def test_a_refused_request_changes_nothing(engine):
    engine.pin_time(PAST)

    for body in (b"", b"[]", b"\xff", {}, *({"offsetMilli": it} for it in (None, "soon", 0.5, 10**30, -(10**15)))):
        assert refusal(engine, "POST", "/actuator/clock/add", body) == 400
    assert refusal(engine, "POST", "/actuator/cluster/purge?dryRun=true") == 400
    assert refusal(engine, "GET", "/actuator/cluster/purge") == 404
    with urllib3.connection_from_url(engine.url) as page:
        assert page.request("POST", "/actuator/cluster/purge", headers={"origin": "https://a.example"}).status == 403

    assert engine.now == PAST
    assert engine.search("process-definitions")


def test_a_purge_leaves_nothing_but_the_connections(engine, tmp_path):
    before = engine.start("claim", VARIABLES)
    engine.publish("sent", "7")
    engine.pin_time(PAST)
    document = engine.request("POST", "/v2/documents", *urllib3.encode_multipart_formdata({"file": ("a.txt", b"a")}))
    content = "/v2/documents/{documentId}?contentHash={contentHash}".format(**document)
    assert engine.request("GET", content) == b"a"
    poll = pb.ActivateJobsRequest(type="pay", worker="test", timeout=60_000, maxJobsToActivate=9)
    with grpc.insecure_channel(engine.address) as channel:
        gateway = GatewayStub(channel)
        ((old,),) = (it.jobs for it in gateway.ActivateJobs(poll))

        change = engine.request("POST", "/actuator/cluster/purge")["changeId"]

        assert engine.request("GET", "/v2/topology")["lastCompletedChangeId"] == str(change)
        assert engine.search("process-definitions") == engine.search("process-instances") == []
        assert refusal(engine, "GET", content) == 404
        assert engine.now > PAST
        engine.deploy(*write_models(tmp_path))
        after = engine.start("claim", VARIABLES)
        assert int(after.key) > old.key > int(before.key)
        ((new,),) = (it.jobs for it in gateway.ActivateJobs(poll))
        gateway.CompleteJob(pb.CompleteJobRequest(jobKey=new.key))
    after.complete_user_task("approve")
    after.assert_waiting_at("wait")


@pytest.mark.parametrize(
    "option", ["--data=real", "--salvage", "--backup-bucket=b", "--log-servers=a:1", "--share-port=yes"]
)
def test_options_that_lead_to_real_data_are_refused(option, capsys):
    with pytest.raises(SystemExit):
        read_settings(["--test", option], {})

    assert f"--test cannot be used with {option.partition('=')[0]}." in capsys.readouterr().err


def test_inherited_variables_neither_reach_a_test_engine_nor_make_one():
    names = "DATA", "MANAGEMENT", "LOG_SERVERS", "BACKUP_BUCKET", "RESTORE_FROM", "OWNER_URL", "SEALING_KEYS"
    inherited = {f"FLOWPLANE_ENGINE_{name}": "real" for name in names}

    assert read_settings(["--test"], inherited) == read_settings(["--test"], {})
    assert not read_settings(["--data", "real"], {"FLOWPLANE_ENGINE_TEST": "yes"}).is_test


@pytest.mark.product
def test_purges_and_the_exit_leave_no_files(tmp_path):
    command = [sys.executable, "-m", "flowplane_engine", "--test", "--listen", "127.0.0.1:0"]
    environment = os.environ | {"TMPDIR": str(tmp_path), "FLOWPLANE_ENGINE_DATA": str(tmp_path / "real")}

    with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True) as node:
        try:
            with closing(EngineDriver(node.stdout.readline().split()[-1])) as engine:
                open_files = []
                for _ in range(10):
                    engine.purge()
                    engine.search("process-instances")
                    open_files.append(len(list(Path(f"/proc/{node.pid}/fd").iterdir())))
            assert min(open_files[-2:]) <= max(open_files[:3]) + 2
            assert [it.name for it in tmp_path.glob("*/*")] == ["10"]
        finally:
            node.send_signal(signal.SIGINT)

    assert (node.returncode, list(tmp_path.iterdir())) == (0, [])


def test_a_deployment_names_its_dialect(flowplane, tmp_path):
    file = tmp_path / "review.bpmn"
    file.write_bytes(model("review-order", REVIEW))
    assert "OTHER_PRODUCT" in str(flowplane.deploy(file))
    assert "OTHER_PRODUCT" not in str(flowplane.deploy(file, dialect="camunda7"))
    flowplane.start("review-order")
    assert [it["candidateGroups"] for it in flowplane.search("user-tasks")] == [["sales"]]
