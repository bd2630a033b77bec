"""The compiled and the interpreted engine write the same data, and replace each other on a node or in a cluster."""

import json
import shutil
import subprocess
import sys

import pytest
from flowplane_engine.support.build import BUILD
from pyzeebe.proto import gateway_pb2 as pb
from tests.compiled.logs import SEEDS
from tests.node.cluster.load import Load
from tests.node.cluster.nodes import Cluster
from tests.node.forks import ROOT
from tests.node.process import NodeProcess, run_command

pytestmark = pytest.mark.compiled


@pytest.fixture(scope="module")
def interpreted(tmp_path_factory):
    """Return the lines with which a program imports the same engine without its libraries."""
    assert BUILD == "compiled", "Run these tests with `make test-compiled`."
    folder = tmp_path_factory.mktemp("interpreted")
    shutil.copytree(ROOT / "flowplane_engine", folder / "flowplane_engine", ignore=shutil.ignore_patterns("*.so"))
    return f"import sys; sys.path.insert(0, {str(folder)!r})\n"


def make_program(module, prelude=""):
    return "-c", f"{prelude}import runpy; runpy.run_module({module!r}, run_name='__main__')"


def test_the_version_the_status_and_a_metric_name_the_build(tmp_path):
    assert run_command("--version").stderr == "Build: compiled\n"
    with NodeProcess(tmp_path) as node:
        assert node.status()["build"] == "compiled"
        assert b'flowplane_engine_build_info{build="compiled"' in node.request("/metrics")[1]


def test_a_memory_limit_leaves_both_builds_the_same_room(tmp_path, interpreted):
    programs = {
        "compiled": make_program("flowplane_engine"),
        "interpreted": make_program("flowplane_engine", interpreted),
    }
    megabytes = {}

    for build, program in programs.items():
        with NodeProcess(tmp_path / build, "--memory-limit", "128", program=program) as node:
            megabytes[node.status()["build"]] = node.status()["memory_bytes"] / 2**20

    assert megabytes["compiled"] == pytest.approx(megabytes["interpreted"], abs=3)


def test_both_builds_write_the_same_logs_and_snapshots_for_generated_models(interpreted):
    commands = [[sys.executable, *make_program("tests.compiled.logs", prelude)] for prelude in ("", interpreted)]

    outputs = [subprocess.check_output(command, cwd=ROOT, text=True).split() for command in commands]

    (first, *digests), (second, *expected) = outputs
    assert (first, second) == ("compiled", "interpreted")
    assert len(set(expected)) == len(SEEDS)
    assert [seed for seed in SEEDS if digests[seed] != expected[seed]] == []


def test_each_build_opens_the_snapshot_and_the_log_of_the_other(tmp_path, interpreted):
    programs = {"compiled": (), "interpreted": make_program("flowplane_engine", interpreted)}
    with NodeProcess(tmp_path) as node:
        node.deploy()
        for build in ("interpreted", "compiled"):
            orders = {node.create({"order": "in the snapshot"}): "in the snapshot"}
            assert node.request("/snapshot", "POST")[0] == 200
            orders[node.create({"order": "in the log"})] = "in the log"
            node.kill()

            node.start(*programs[build])

            assert node.status()["build"] == build
            jobs = node.take_jobs()
            assert {job.processInstanceKey: json.loads(job.variables)["order"] for job in jobs} == orders
            for job in jobs:
                node.gateway.CompleteJob(pb.CompleteJobRequest(jobKey=job.key))


def test_three_nodes_lose_no_order_while_a_killed_leader_comes_back_in_the_other_build(tmp_path, interpreted):
    with Cluster(tmp_path) as cluster:
        with (load := Load(cluster)).running():
            load.advance()
            leader = cluster.leaders()[1]
            cluster.kill_machine(leader)
            load.advance()
            cluster.start(leader, program=make_program("flowplane_engine", interpreted))
            load.advance()

        load.check()
        cluster.wait_until_equal()
        builds = sorted(node.status()["build"] for node in cluster.nodes.values())
        assert builds == ["compiled", "compiled", "interpreted"]


def test_a_patch_that_the_compiled_engine_would_ignore_fails_its_test(monkeypatch):
    with pytest.raises(pytest.fail.Exception, match="ignores a patch"):
        monkeypatch.setattr("flowplane_engine.core.engine.Engine.create_instance", None)
