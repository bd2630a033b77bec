"""Backups share their segments, and begin a new chain where they must not."""

import os
import shutil

import pytest
from tests.node.backup.store import back_up, restart
from tests.node.process import NodeProcess

pytestmark = pytest.mark.product


def chain_of(prefix, number):
    return prefix.manifest(number)["archive"]["chain"]


def restored_instances(prefix, number, folder):
    with NodeProcess(folder / f"copy-{number}", *prefix.restoring(number)) as copy:
        return copy.waiting_instances()


def test_a_backup_after_a_restart_uploads_only_what_is_new_and_must_agree_with_its_segments(node, prefix, tmp_path):
    first = node.create({"text": os.urandom(500_000).hex()})
    assert back_up(node, 1) == "done"
    second = node.create()
    restart(node, *prefix.options)
    assert [back_up(node, 2), back_up(node, 3)] == ["done"] * 2

    full, increment = (segment.stat().st_size for segment in prefix.segments())
    assert increment < full / 100
    assert restored_instances(prefix, 1, tmp_path) == {first}
    for number in (1, 2):
        prefix.delete(f"1/{number}/manifest.json")
    assert restored_instances(prefix, 3, tmp_path) == {first, second}

    node.stop()
    node.options, manifest = prefix.restoring(3), prefix.manifest(3)
    for change in (-1, 1):
        prefix.write_manifest(3, manifest | {"position": manifest["position"] + change})
        status, line = node.fail_to_start()
        assert (status, "it is damaged" in line) == (11, True)


def test_a_backup_does_not_build_on_a_damaged_or_missing_segment(node, prefix, tmp_path):
    created = {node.create()}
    back_up(node, 1)
    (segment,) = prefix.segments()
    prefix.write(segment, segment.read_bytes()[:-1] + b"!")
    back_up(node, 2)
    created.add(node.create())
    back_up(node, 3)
    prefix.delete(min(it for it in prefix.segments() if it.parent.name == chain_of(prefix, 3)))
    back_up(node, 4)

    assert chain_of(prefix, 1) != chain_of(prefix, 2) == chain_of(prefix, 3) != chain_of(prefix, 4)
    assert {number for number, _ in node.status()["damaged_backups"]} == {1, 2, 3}
    assert prefix.fetch(node, 3) == "backup_damaged"
    assert restored_instances(prefix, 4, tmp_path) == created


def test_a_truncated_log_and_other_records_at_the_same_positions_each_begin_a_new_chain(node, prefix, tmp_path):
    back_up(node, 1)
    created = set()
    for _ in range(3):
        created.add(node.create())
        node.request("/snapshot", "POST")

    assert back_up(node, 2) == "done"

    assert chain_of(prefix, 2) != chain_of(prefix, 1)
    assert restored_instances(prefix, 2, tmp_path) == created

    restart(node, *prefix.restoring(1))
    created = {node.create() for _ in range(4)}
    assert None not in prefix.manifest(2)["archive"]["checksums"]

    assert back_up(node, 3) == "done"

    assert chain_of(prefix, 3) != chain_of(prefix, 2)
    assert restored_instances(prefix, 3, tmp_path) == created


def test_two_nodes_that_continue_one_chain_do_not_damage_each_others_backups(node, prefix, tmp_path):
    back_up(node, 1)
    node.stop()
    shutil.copytree(node.folder, tmp_path / "twin")
    node.start()
    node.create({"by": "node"})
    back_up(node, 2)
    manifest = prefix.manifest(2)
    prefix.delete("1/2/manifest.json")
    with NodeProcess(tmp_path / "twin", *prefix.options) as twin:
        twin.create({"by": "twin"})
        back_up(twin, 3)
    prefix.write_manifest(2, manifest)

    assert chain_of(prefix, 2) == chain_of(prefix, 3)
    for number, name in ((2, "node"), (3, "twin")):
        with NodeProcess(tmp_path / f"copy-{number}", *prefix.restoring(number)) as copy:
            assert [name in job.variables for job in copy.take_jobs()] == [True]
