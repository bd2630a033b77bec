"""A credential that is limited to job types, through a rotation, an outage of Flowplane, restores and its deletion."""

import pytest

from embedded.http_client import wait_for
from tests.e2e.clusters import running_cluster
from tests.e2e.credential_steps import ask_engine

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.timeout(900)]


def test_a_restore_never_brings_back_a_job_type_and_a_deletion_takes_the_list(stack):
    customer = stack.customer()
    with running_cluster(stack, customer) as cluster:
        credentials = f"{cluster.path}/credentials"
        created = customer.api("POST", credentials, {"name": "warehouse", "scopes": ["jobs:work_listed"]})
        job_types = f"{cluster.path}/view/credentials/{created['id']}/job-types"
        rotated = customer.api("POST", f"{credentials}/{created['id']}/secrets", {})
        token, owner = stack.access_token(rotated["env"]), stack.access_token(cluster.variables)

        def list_served():
            def poll(job_type):
                body = {"type": job_type, "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": -1}
                return ask_engine(cluster.variables, token, "POST", "v2/jobs/activation", body).status_code

            statuses = {job_type: poll(job_type) for job_type in ("pack", "pay")}
            assert set(statuses.values()) <= {200, 403}
            return [job_type for job_type, status in statuses.items() if status == 200]

        def wait_until_deleted():
            path = f"view/v1/job-type-lists/{created['client_id']}"
            wait_for(
                lambda: ask_engine(cluster.variables, owner, "GET", path).json()["job_types"] == [] or None,
                seconds=60,
                what="The list's deletion",
            )

        customer.api("PUT", job_types, {"job_types": ["pack", "pay"]})
        wide = cluster.back_up()
        customer.api("PUT", job_types, {"job_types": ["pack"]})
        narrow = cluster.back_up()
        with stack.without("web"):
            assert list_served() == ["pack"]

        cluster.change("restore-backup", backup=narrow)
        assert list_served() == ["pack"]
        cluster.change("restore-backup", backup=wide)
        assert list_served() == []
        assert customer.api("GET", job_types) == {"is_limited": True, "job_types": []}
        assert f'hx-get="{job_types}"' in customer.page(credentials)
        assert "This credential gets no job" in customer.page(job_types)
        assert customer.submit(job_types, job_types="pack")
        assert list_served() == ["pack"]

        assert customer.request("DELETE", f"{credentials}/{created['id']}").ok
        wait_until_deleted()
        cluster.change("restore-backup", backup=narrow)
        wait_until_deleted()
