"""Damaged files and files of a later release: the node keeps all it can, and never serves with a silent gap."""

import hashlib
import shutil
import signal
import subprocess
import sys
from itertools import product

import grpc
import pytest
from flowplane_engine.storage.layout import FORMAT
from tests.languages.dmn.build import DISCOUNT
from tests.node.damage import block, crash, cut_in_record, flip, flip_record, kill_node
from tests.node.process import ROOT, run_command
from tests.seeds import sample

pytestmark = pytest.mark.faults

DAMAGED, NEWER = 6, 5


def create(node, *marks):
    return {node.create({"mark": f"<{mark}>"}) for mark in marks}


def snapshots(node):
    return sorted(node.folder.glob("snapshots/*.snapshot"))


SNAPSHOT_DAMAGE = {
    "state": lambda file: flip(file, -40),
    "format": lambda file: flip(file, 9),
    "empty": lambda file: file.write_bytes(b""),
}


@pytest.mark.parametrize(
    ("damage", "count"), sample(product(SNAPSHOT_DAMAGE, [1, 3]), in_ci=[("state", 3), ("format", 1), ("empty", 1)])
)
def test_a_damaged_snapshot_is_recovered_from_the_log(node, damage, count):
    node.deploy()
    keys = set()
    for number in range(count):
        keys |= create(node, number)
        node.request("/snapshot", "POST")
    node.stop()
    newest = snapshots(node)[-1]
    SNAPSHOT_DAMAGE[damage](newest)

    node.start()

    assert node.waiting_instances() == keys
    assert node.instances_started() == count
    assert newest.with_suffix(".damaged").exists()


def test_a_truncated_log_without_an_intact_snapshot_is_refused(node):
    node.deploy()
    node.request("/snapshot", "POST")
    keys = create(node, 1)
    node.stop()
    for file in snapshots(node):
        flip(file, -40)

    code, line = node.fail_to_start()

    assert (code, line.split()[-1]) == (DAMAGED, "[data_damaged]")
    flip(snapshots(node)[0], -40)
    node.start()
    assert node.waiting_instances() == keys


@pytest.mark.parametrize(
    ("damage", "end"),
    sample(
        product([flip_record, cut_in_record], [crash, kill_node]),
        in_ci=[(flip_record, kill_node), (cut_in_record, crash)],
    ),
)
def test_a_damaged_log_is_refused_untouched_and_can_be_salvaged(node, damage, end):
    node.deploy()
    kept, lost = create(node, 1, 2), create(node, 3, 4)
    end(node)
    damage(node, 3)
    found = block(node).read_bytes()

    for _ in range(2):
        code, line = node.fail_to_start()
        assert code == DAMAGED
        assert "--salvage" in line
        assert block(node).read_bytes() == found
    report = run_command("--data", node.folder, "--salvage")

    assert "3 of 5 known records were salvaged, 2 lost" in report.stdout, report.stderr
    assert [file.read_bytes() for file in node.folder.glob("log.damaged-*/**/*.blk")] == [found]
    node.start()
    new = node.create()
    assert new > max(lost)
    node.kill()
    node.start()
    assert node.waiting_instances() == kept | {new}


def test_a_lost_log_is_not_mistaken_for_a_new_one(node):
    node.deploy()
    keys = create(node, 1, 2)
    node.stop()
    shutil.rmtree(node.folder / "log")

    assert node.fail_to_start()[0] == DAMAGED

    assert "0 lost" in run_command("--data", node.folder, "--salvage").stdout
    node.start()
    assert node.waiting_instances() == keys


def test_an_unacknowledged_torn_record_is_dropped(node):
    node.deploy()
    keys = create(node, 1)
    position = (node.folder / "position").read_bytes()
    create(node, 2)
    crash(node)
    cut_in_record(node, 2)
    (node.folder / "position").write_bytes(position)

    node.start()

    keys |= create(node, 3)
    crash(node)
    node.start()
    assert node.waiting_instances() == keys


@pytest.mark.parametrize("is_cut", [False, True])
def test_damage_that_a_snapshot_covers_loses_no_later_records(node, is_cut):
    node.deploy()
    keys = create(node, 1, 2)
    if is_cut:
        node.request("/snapshot", "POST")
    keys |= create(node, 3)
    node.stop()
    flip_record(node, 1)
    node.start()
    keys |= create(node, 4, 5)
    crash(node)

    assert ", 0 lost" in run_command("--data", node.folder, "--salvage").stdout

    node.start()
    assert node.waiting_instances() == keys


def test_a_node_that_finds_its_log_damaged_while_it_runs_saves_its_memory(node):
    node.deploy()
    keys = create(node, 1, 2, 3)
    flip_record(node, 1)
    node.log_server().kill()
    with pytest.raises(grpc.RpcError):
        node.create()
    assert node.wait() == DAMAGED

    assert ", 0 lost" in run_command("--data", node.folder, "--salvage").stdout

    # Nor does the salvaged state depend on one file.
    flip(snapshots(node)[-1], -40)
    node.start()
    assert node.waiting_instances() >= keys


@pytest.mark.parametrize(
    "point",
    sample(["log-copied", "snapshot-published", "record-encoded", "append-confirmed"], in_ci=["snapshot-published"]),
)
def test_a_salvage_that_is_killed_can_be_repeated(node, tmp_path, point):
    node.deploy()
    keys = create(node, 1)
    create(node, 2)
    crash(node)
    flip_record(node, 2)
    (tmp_path / "now").touch()
    killing = [sys.executable, "-m", "tests.node.killing", point, "node", tmp_path / "now"]
    assert subprocess.call([*killing, "--data", node.folder, "--salvage"], cwd=ROOT) == -signal.SIGKILL

    assert run_command("--data", node.folder, "--salvage").returncode == 0

    node.start()
    assert node.waiting_instances() == keys


def test_salvage_fails_on_a_missing_folder(tmp_path):
    assert "Is it a node's --data?" in run_command("--data", tmp_path / "dta", "--salvage").stderr
    assert list(tmp_path.iterdir()) == []


def test_intact_data_is_not_salvaged(node):
    node.deploy()
    keys = create(node, 1)
    kill_node(node)

    assert "Nothing was changed" in run_command("--data", node.folder, "--salvage").stdout

    assert snapshots(node) == []
    node.start()
    assert node.waiting_instances() == keys


def test_a_folder_of_a_later_release_is_refused_untouched(node):
    node.deploy()
    node.stop()
    (node.folder / "format").write_text("99\n")
    before = {file: file.read_bytes() for file in node.folder.rglob("*") if file.is_file()}

    code, line = node.fail_to_start()

    assert code == run_command("--data", node.folder, "--salvage").returncode == NEWER
    assert f"it has format 99, and this release reads up to {FORMAT}" in line
    assert {file: file.read_bytes() for file in node.folder.rglob("*") if file.is_file()} == before


def test_a_log_that_raises_the_format_too_far_is_refused_though_its_events_are_known(node):
    node.deploy(DISCOUNT)
    crash(node)
    # As on a node that was down meanwhile.
    (node.folder / "format").write_text("1\n")

    node.launch(
        "-c",
        "import flowplane_engine.storage.replay as it; it.FORMAT = 2; import flowplane_engine.__main__ as m; m.main()",
    )

    assert node.wait() == NEWER
    assert "has the data format 3" in node.errors


def test_a_snapshot_of_a_later_release_is_not_treated_as_damaged(node):
    node.deploy()
    node.stop()
    (file,) = snapshots(node)
    content = bytearray(file.read_bytes()[:-32])
    content[8] = 99
    file.write_bytes(content + hashlib.sha256(content).digest())

    assert node.fail_to_start()[0] == NEWER
    assert snapshots(node) == [file]
