"""A node's folder from an earlier release gives the answers that the release gave, and its instances continue."""

import json
import subprocess

import pytest
from tests.formats.application import INSTANCES, assert_application_finishes
from tests.formats.recorded import assert_orders_finish, program_soon_after
from tests.formats.recorded_releases import RECORDED_RELEASES, archive_of, read_answers
from tests.node.cluster.client import Client
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import OPTIONS


@pytest.mark.product
@pytest.mark.parametrize("release", RECORDED_RELEASES)
def test_the_folder_of_a_release_opens_whole(tmp_path, release):
    subprocess.run(["tar", "-x", "--no-same-owner", "-f", archive_of(release), "-C", tmp_path], check=True)
    answers = json.loads((tmp_path / "answers.json").read_text())
    assert all(answers.values())
    program = program_soon_after(archive_of(release))

    with NodeProcess(tmp_path / "data", *OPTIONS, program=program) as node, ViewClient(node.port) as client:
        assert read_answers(client) == answers
        # The history has two further instances, which have ended.
        assert_orders_finish(Client({0: node}), other_instances=INSTANCES + 2)
        assert_application_finishes(client)
