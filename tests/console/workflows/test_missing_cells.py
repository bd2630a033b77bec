"""Pages and the API say which cell they lack. Files and metrics cannot, so they are refused."""

from contextlib import ExitStack

import pytest

from embedded.http_client import wait_for
from provisioning.workflows import metrics, reads
from tests.closing.steps import read_download
from tests.console.pages import page, text_of
from tests.provisioning.rows import make_healthy
from tests.views import ViewEngine
from tools.scratch import free_port

pytestmark = [pytest.mark.product, pytest.mark.engine]

PAGES = ("attention", "processes", "processes/shop", "performance/shop", "instances", "jobs", "tasks")
FILES = ("instances.csv", "processes/shop/performance.csv?table=versions")


def start_in_both_cells(engines):
    """Return the key of one instance for each cell. The upper bits of a key are its partition."""
    keys = {}
    while len(keys) < 2:
        for engine in engines:
            key = engine.start("shop")
            keys[int(key) >> 51] = key
    return keys


def test_nothing_passes_for_complete_while_a_cell_is_down(browser, api, alice, orders, tmp_path_factory, monkeypatch):
    monkeypatch.setenv("FLOWPLANE_ENGINE_CLUSTER_SECRET", "0123456789abcdef" * 4)
    first, second = (ViewEngine(tmp_path_factory.mktemp("cell")) for _ in range(2))
    second.audience_id = first.audience_id
    layout = {"cells": 2, "partitions": 2, "cell-links": f"127.0.0.1:{free_port()},127.0.0.1:{free_port()}"}
    layout["memory-limit"] = 400
    user, client, view = browser(alice), api(alice), f"{page('cluster', orders.row.pk)}/view"

    def read_freshness():
        return client.get(f"/api/v1{view}/instances").json()["view"]

    def scrape():
        return client.get(f"/api/v1{view}/metrics").content.decode()

    with first.running(further_options=layout | {"node-id": 0}):
        first.serve(make_healthy(orders.row))
        with ExitStack() as second_cell:
            second_cell.enter_context(second.running(further_options=layout | {"node-id": 1}))
            wait_for(lambda: read_freshness()["state"] == "current" or None, seconds=200, what="The second cell")
            first.deploy("shop")
            keys = start_in_both_cells([first, second])
            wait_for(lambda: read_freshness()["age_ms"] == 0 or None, seconds=200, what="The instances")
            rows = read_download(client.get(f"/api/v1{view}/{FILES[0]}"))
            assert {row["Instance"] for row in rows} >= set(keys.values())
            assert client.get(f"/api/v1{view}/{FILES[1]}").status_code == 200
            assert "does not answer" not in text_of(user, f"{view}/instances/{keys[2]}")
            assert "of their 800.0 MB of memory" in text_of(user, f"{view}/limits").replace("\xa0", " ")
            assert "is full at 400.0 MB" in text_of(user, f"{view}/limits/change").replace("\xa0", " ")
            wait_for(
                lambda: "leave out" not in text_of(user, f"{view}/capacity") or None, seconds=60, what="The gauges"
            )
            wait_for(lambda: "\nflowplane_cluster_node_disk_bytes " in scrape() or None, seconds=60, what="The metrics")

            def stop_cell_before_capacity(actor, cluster, path, **options):
                if path == "capacity":
                    second_cell.close()
                return reads.query(actor, cluster, path, **options)

            monkeypatch.setattr(metrics, "query", stop_cell_before_capacity)
            interrupted = scrape()
            assert "\nflowplane_cluster_active_instances " in interrupted
            assert "flowplane_cluster_node_" not in interrupted

        assert "The gauges leave out cell 2" in text_of(user, f"{view}/capacity")
        assert "without cell 2" in text_of(user, f"{view}/summary")
        assert read_freshness()["missing_cells"] == [2]
        for path in (*PAGES, f"instances/{keys[1]}"):
            assert "The history of cell 2 does not answer" in text_of(user, f"{view}/{path}"), path
        overview = text_of(user, f"{view}/overview")
        assert "without cell 2" in overview
        assert "Cell 2 does not answer" in overview
        for path in (*FILES, f"instances/{keys[2]}"):
            refused = client.get(f"/api/v1{view}/{path}")
            assert (refused.status_code, b"cell 2" in refused.content) == (503, True), path
        scraped = scrape()
        assert 'state="unreachable"} 1' in scraped
        assert "active_instances" not in scraped
