"""An instance that is started through Flowplane joins its caller's trace."""

import pytest

from embedded.http_client import wait_for
from tests.provisioning.rows import make_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

TRACE_ID = "4bf92f3577b34da6a3ce929d0e0e4736"


def test_the_header_reaches_the_instances_worker(orders, view_engine, api, bob):
    view_engine.serve(make_healthy(orders.row))
    view_engine.deploy("traced")
    view_engine.add_export("traces")

    def start_and_read_job(traceparent):
        url = f"/api/v1/clusters/{orders.row.pk}/view/instances"
        body = {"process_id": "traced", "variables": {"order": "o-1"}}
        assert api(bob).post(url, body, format="json", headers={"traceparent": traceparent}).status_code == 201
        (job,) = view_engine.command("jobs/activation", {"type": "traced", "timeout": 600_000, "maxJobsToActivate": 1})[
            "jobs"
        ]
        return job["customHeaders"].get("traceparent")

    wait_for(lambda: start_and_read_job("ünusable"), seconds=60, what="The node's tracer")
    assert TRACE_ID in start_and_read_job(f"00-{TRACE_ID}-00f067aa0ba902b7-01")
    view_engine.delete_exports()
