"""Erasing values in the change log reaches every cell, because each has had a copy of the setting."""

import gzip

import pytest
from tests.node.backup.cells.restores import create_everywhere, restart_all
from tests.node.backup.store import back_up
from tests.node.canary import list_files_with_data
from tests.node.cells.cells import Cells
from tests.node.rest.client import assert_refused
from tests.view.shared_settings.parts import CellClient, restart_cell

from tests.waiting import wait_until

pytestmark = pytest.mark.faults

VIEW = "--view", "yes"
# The engine logs the first kind of setting, and the view logs the second.
KINDS = "cluster_variable", "business_key"
BUSINESS_KEY = "processes/process/business-key"


@pytest.fixture
def cluster(tmp_path, prefix):
    with Cells(tmp_path / "cells", *VIEW, *prefix.options) as cluster:
        cluster.deploy()
        create_everywhere(cluster)
        cluster.wait_for_views()
        yield cluster


@pytest.fixture
def client(cluster):
    """A client of the first cell. Both cells and backup 2 have the earlier values of two settings."""
    with CellClient(cluster.nodes[0].port, retries=True) as client:
        change_settings(cluster, client, "canary")
        assert back_up(cluster.nodes[0], 1) == "done"
        change_settings(cluster, client, "harmless")
        assert back_up(cluster.nodes[0], 2) == "done"
        yield client


def change_settings(cluster, client, text):
    client.change("POST", "cluster-variables", name="limit", value=f'"{text}_value"')
    client.change("PUT", BUSINESS_KEY, variable=f"{text}_name")
    wait_until(lambda: list_files_with_data(cluster.nodes[1].folder, f"{text}_value".encode()))
    wait_until(lambda: list_files_with_data(cluster.nodes[1].folder, f"{text}_name".encode()))


def list_entries(client, kind):
    return client.ask("changes", kind=kind)["items"]


def list_erased(client):
    return [it["is_erased"] for kind in KINDS for it in list_entries(client, kind)]


def erase_values(client):
    for kind in KINDS:
        client.change("POST", f"changes/{list_entries(client, kind)[0]['id']}/erasure")


def list_reports(client, **parameters):
    return client.ask("erasures", **parameters)["items"]


def wait_until_clean(client):
    wait_until(lambda: {it["state"] for it in list_reports(client)} == {"clean"}, lambda: list_reports(client))


def list_archived_canaries(prefix, backup):
    """Return for each cell whether its part of a backup has an earlier value."""
    chains = [prefix.folder / "archive" / it["archive"]["chain"] for it in prefix.manifest(backup)["cells"]]
    return [any(b"canary" in gzip.decompress(it.read_bytes()) for it in chain.iterdir()) for chain in chains]


def test_a_request_to_a_further_cell_cleans_all_files_and_the_next_backup(cluster, client, prefix):
    with CellClient(cluster.nodes[1].port, retries=True) as second:
        erase_values(second)

    assert list_erased(client) == [True] * 4
    wait_until_clean(client)
    assert list_files_with_data(cluster.folder) == []
    assert back_up(cluster.nodes[0], 3) == "done"
    assert list_archived_canaries(prefix, 2) == [True, True]
    assert list_archived_canaries(prefix, 3) == [False, False]


def test_the_report_waits_for_a_cell_that_is_down(cluster, client):
    cluster.kill_cell(2)

    erase_values(client)

    assert list_erased(client) == [True] * 4
    wait_until(lambda: all("Cell 2 has not" in it["notes"][0] for it in list_reports(client, missing_cells=[2])))
    assert "clean" not in [it["state"] for it in list_reports(client, missing_cells=[2])]
    restart_cell(cluster, 2)
    wait_until_clean(client)
    assert list_files_with_data(cluster.folder) == []


def test_a_cell_that_has_missed_the_change_too_loses_the_values(cluster, client):
    change_settings(cluster, client, "canary")
    cluster.kill_cell(2)
    assert_refused(client.request("POST", "cluster-variables", json={"name": "limit", "value": "1"}), 503, "is stored")
    assert_refused(client.request("PUT", BUSINESS_KEY, json={"variable": "order"}), 503, "is stored")

    erase_values(client)
    restart_cell(cluster, 2)

    wait_until_clean(client)
    assert list_files_with_data(cluster.folder) == []


def test_a_copy_of_an_earlier_backup_loses_the_values_in_all_cells(cluster, client, prefix, tmp_path):
    erase_values(client)
    wait_until_clean(client)
    cluster.stop_all()

    with (
        Cells(tmp_path / "copy", *VIEW, *prefix.restoring(2)) as copy,
        CellClient(copy.nodes[1].port, retries=True) as restored,
    ):
        assert list_erased(restored) == [True] * 4
        wait_until_clean(restored)
        assert list_files_with_data(copy.folder) == []


def test_a_restore_in_place_erases_the_values_again(cluster, client, prefix):
    erase_values(client)
    wait_until_clean(client)

    restart_all(cluster, *VIEW, *prefix.restoring(2))

    assert list_erased(client) == [True] * 4
