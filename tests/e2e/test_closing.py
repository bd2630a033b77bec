"""An owner takes her data, and closes her organization and her account, with a real engine and store."""

import pytest
import requests

from embedded.http_client import wait_for
from tests.closing.steps import search, unzip
from tests.e2e.clusters import run_periodic_jobs, running_cluster
from tests.factories import unique

pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(900)]
CLOSURE = "/organizations/current/closure"


def test_nothing_is_left_in_the_region_the_store_or_the_database(stack):
    customer, name, cluster_name = stack.customer(), unique("Acorn"), unique("zebra")
    customer.api("PATCH", "/organizations/current", {"name": name})
    with running_cluster(stack, customer, name=cluster_name, archive_days=1, is_kept=True) as cluster:
        cluster.client.deploy()
        cluster.client.create(1, 2)
        cluster.back_up()

        def has_both():
            response = customer.request("GET", f"{cluster.path}/view/download")
            return (response.ok and len(unzip(response.content)["instances"]) == 2) or None

        wait_for(has_both, seconds=120, what="The download")
        customer.api("POST", CLOSURE, {"typed_name": name})
        customer.wait_for_phase(cluster.id, "suspended")
        assert (stack.engines(cluster.id), stack.token(cluster.variables).status_code) == ([], 401)
        assert customer.request("DELETE", CLOSURE).ok
        cluster.healthy()
        assert cluster.client.list_waiting() == {1, 2}
    assert len(unzip(customer.request("GET", "/organizations/current/export").content)["backups"]) == 1
    assert cluster.segments()

    address = unzip(customer.request("GET", "/me/export").content)["account"][0]["email"]
    closures = [
        customer.api("POST", path, {"typed_name": it}) for path, it in ((CLOSURE, name), ("/me/closure", address))
    ]
    with stack.superuser() as database:

        def has_reached(closure, *states):
            database.execute("UPDATE tenants_closure SET undo_until = created_at, due_at = now() WHERE due_at > now()")
            report = requests.get(closure["report_url"], headers={"Accept": "application/json"}, timeout=60).json()
            return report["state"] in states or None

        wait_for(lambda: has_reached(closures[0], "deleting"), seconds=120, what="The deletion")
        run_periodic_jobs(stack)
        wait_for(lambda: has_reached(closures[1], "completed"), seconds=300, what="Both closures")
        assert search(database.cursor(), name, cluster_name, address) == set()
    assert stack.engines(cluster.id) == []
    assert [path for path in cluster.stored.rglob("*") if path.is_file()] == []
    assert not cluster.folder.path.exists()
    assert customer.request("GET", "/me").status_code == 401
