"""A node's folder from an earlier release gives the answers that the release gave, and its instances continue."""

import pytest
from tests.formats.application import INSTANCES, assert_application_finishes
from tests.formats.recorded import assert_orders_finish, program_soon_after
from tests.formats.recorded_releases import (
    RECORDED_RELEASES,
    RELEASES_WITH_CELLS,
    archive_of,
    cells_archive_of,
    read_answers,
    unpack,
)
from tests.node.cells.cells import Cells
from tests.node.cluster.client import Client
from tests.node.process import NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import OPTIONS


@pytest.mark.product
@pytest.mark.parametrize("release", RECORDED_RELEASES)
def test_the_folder_of_a_release_opens_whole(tmp_path, release):
    answers = unpack(archive_of(release), tmp_path)
    assert all(answers.values())
    program = program_soon_after(archive_of(release))

    with NodeProcess(tmp_path / "data", *OPTIONS, program=program) as node, ViewClient(node.port) as client:
        assert read_answers(client) == answers
        # The history has two further instances, which have ended.
        assert_orders_finish(Client({0: node}), other_instances=INSTANCES + 2)
        assert_application_finishes(client)


@pytest.mark.product
@pytest.mark.parametrize("release", RELEASES_WITH_CELLS)
def test_the_folders_of_two_cells_open_whole(tmp_path, release):
    answers = unpack(cells_archive_of(release), tmp_path)
    program = program_soon_after(cells_archive_of(release))

    with Cells(tmp_path, *OPTIONS, partitions=2, program=program) as cluster:
        cluster.wait_for_views()
        with ViewClient(cluster.nodes[0].port) as client:
            assert read_answers(client) == answers
        assert_orders_finish(cluster, other_instances=2)
