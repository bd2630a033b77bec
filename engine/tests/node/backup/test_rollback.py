"""Upgrades and rollbacks, including kills during a switch of data versions."""

import shutil
import subprocess
import sys

import pytest
from tests.node.backup.store import back_up, restart
from tests.node.process import ROOT
from tests.node.releases import CURRENT_RELEASE, LATER_RELEASE, later_release
from tests.seeds import sample

pytestmark = pytest.mark.faults


def upgrade(node):
    node.stop()
    node.start(*later_release())


def test_an_upgrade_needs_room_for_a_copy_and_rollback_keeps_what_the_later_release_acknowledged(node):
    before = node.create()
    node.stop()
    node.options = ("--disk-reserve", str(2**40))
    node.launch(*later_release())

    assert node.wait() == 9
    assert not (node.folder / "previous").exists()
    assert CURRENT_RELEASE in (node.folder / "origin.json").read_text()

    node.options = ()
    node.start(*later_release())
    assert (node.status()["version"], node.status()["keeps_previous"]) == (LATER_RELEASE, True)
    after = node.create()

    restart(node)

    assert node.waiting_instances() == {before, after}


def test_rollback_uses_the_copy_if_the_later_release_never_served(node):
    before = node.create()
    node.kill()
    for _ in range(2):
        node.launch(*later_release("command.PrivateLogServer = None"))
        assert node.wait() == 1
        shutil.rmtree(node.folder / "log", ignore_errors=True)

    node.start()

    assert node.waiting_instances() == {before}


def test_rollback_from_a_later_format_requires_the_copy(node):
    before = node.create()
    upgrade(node)
    (node.folder / "format").write_text("99")
    restart(node)
    assert node.waiting_instances() == {before}

    upgrade(node)
    node.request("/previous/delete", "POST")
    node.stop()
    (node.folder / "format").write_text("99")
    assert node.fail_to_start()[0] == 5
    assert LATER_RELEASE in (node.folder / "origin.json").read_text()


def outcomes_of_kills(node, release, *options, stride=1):
    node.stop()
    command = [sys.executable, "-m", "tests.node.backup.kill_startup", release, node.folder, str(stride), *options]
    lines = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()
    assert (len(lines) - 1) * stride >= 4
    return set(lines)


@pytest.mark.parametrize("stride", sample([1, 3], in_ci=[3]))
def test_a_kill_anywhere_in_a_restore_or_its_rollback_changes_nothing(node, prefix, stride):
    node.create()
    back_up(node)
    node.create()
    prefix.fetch(node, 1)

    assert outcomes_of_kills(node, CURRENT_RELEASE, *prefix.restoring(1), stride=stride) == {"[1, [2]]"}
    restart(node, *prefix.restoring(1))
    assert outcomes_of_kills(node, CURRENT_RELEASE, "--data-epoch", "0", stride=stride) == {"[2, [1]]"}


def test_a_kill_anywhere_in_an_upgrade_or_its_rollback_changes_nothing(node):
    node.create()

    assert outcomes_of_kills(node, LATER_RELEASE) == {"[1, [1]]"}
    upgrade(node)
    node.create()
    (node.folder / "format").write_text("99")
    assert outcomes_of_kills(node, CURRENT_RELEASE) == {"[1, [2]]"}
