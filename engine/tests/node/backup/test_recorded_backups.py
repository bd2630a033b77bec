"""Backups of every format are restored whole."""

import tarfile

import pytest
from flowplane_engine.node.backup.contents import BACKUP_FORMAT, ONE_CELL_FORMAT
from tests.formats.recorded import assert_orders_finish, program_soon_after
from tests.formats.recorded_backups import FIRST_RELEASES, archive_of, layout_of
from tests.formats.recorded_releases import RELEASES_WITH_CELLS, cells_archive_of, read_answers, unpack
from tests.node.backup.store import back_up
from tests.node.cells.cells import Cells
from tests.node.cluster.client import Client
from tests.node.process import ROOT, NodeProcess
from tests.view.client import ViewClient
from tests.view.settings import OPTIONS, read_files, read_settings


def upload_recording(version, prefix):
    with tarfile.open(archive_of(version)) as archive:
        for member in archive:
            prefix.write(member.name, archive.extractfile(member).read())
    assert prefix.manifest(2)["format"] == version


@pytest.mark.parametrize(
    "version", [*(pytest.param(it, marks=pytest.mark.product) for it in range(1, ONE_CELL_FORMAT)), ONE_CELL_FORMAT]
)
def test_a_backup_of_every_format_is_restored_and_followed_by_a_new_one(version, prefix, tmp_path):
    upload_recording(version, prefix)
    view = "yes" if version >= 4 else "no"
    options = *prefix.restoring(2), *layout_of(version), "--view", view

    with NodeProcess(tmp_path / "data", *options, program=program_soon_after(archive_of(version))) as node:
        if view == "yes":
            with ViewClient(node.port) as client:
                assert (len(read_settings(client)), len(read_files(node))) == (4, 5)
                assert [it["id"] for it in client.ask("events")["items"]] == ["in the log", "in the checkpoint"]
                assert {it["is_partial"] for it in client.ask("instances")["items"]} == {False}
        assert_orders_finish(Client({0: node}))

        assert back_up(node, 3) == "done"


@pytest.mark.product
def test_a_backup_of_several_cells_is_restored_and_followed_by_a_new_one(prefix, tmp_path):
    upload_recording(BACKUP_FORMAT, prefix)
    program = program_soon_after(archive_of(BACKUP_FORMAT))

    with Cells(tmp_path, *prefix.restoring(2), partitions=2, program=program) as cluster:
        assert_orders_finish(cluster)

        assert back_up(cluster.nodes[1], 3) == "done"


@pytest.mark.product
@pytest.mark.parametrize("release", RELEASES_WITH_CELLS)
def test_a_releases_backup_of_two_cells_is_restored_with_its_history(release, prefix, tmp_path, tmp_path_factory):
    recording = tmp_path_factory.mktemp("recording")
    answers = unpack(cells_archive_of(release), recording)
    for path in (recording / "backup").rglob("*"):
        if path.is_file():
            prefix.write(str(path.relative_to(recording / "backup")), path.read_bytes())
    program = program_soon_after(cells_archive_of(release))

    with Cells(tmp_path, *OPTIONS, *prefix.restoring(2), partitions=2, program=program) as cluster:
        cluster.wait_for_views()
        with ViewClient(cluster.nodes[0].port) as client:
            assert read_answers(client) == answers
        assert_orders_finish(cluster, other_instances=2)


def test_the_manual_names_the_release_of_every_backup_format():
    manual = (ROOT.parent / "docs/reference/releases.md").read_text()
    table = manual.partition("| backup format |")[2].partition("\n\n")[0]

    for version in range(1, BACKUP_FORMAT + 1):
        assert f"| {version} | {FIRST_RELEASES[version]} |" in table
