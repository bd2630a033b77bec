"""Job limits and cluster variables, in the console and by REST, with a real engine behind them."""

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tests.console.pages import text_of
from tests.console.workflows.served_cluster import cluster, view
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]


def test_a_member_limits_a_job_type_and_sees_the_jobs_wait(view, view_engine, browser, api, bob):
    client = browser(bob)
    url = f"{view}/job-limit?type=fragile"
    assert "A limit needs a number" in client.post(url).text
    saved = client.post(url, {"concurrent_jobs": "1"}, follow=True).text
    assert "1 at once" in saved
    assert "Check its spelling" in saved
    view_engine.deploy("fragile")
    for _ in range(3):
        view_engine.start("fragile")
    poll = {"type": "fragile", "timeout": 600_000, "maxJobsToActivate": 9}
    assert len(view_engine.request("POST", "/v2/jobs/activation", json=poll).json()["jobs"]) == 1
    wait_for(
        lambda: text_of(client, f"{view}/jobs").count("Waits for the job limit") == 2 or None,
        seconds=60,
        what="The jobs",
    )
    assert "Waits for the job limit of “fragile”" in text_of(client, f"{view}/instances")
    assert '<option value="fragile">' in client.get(f"{view}/job-limit").text
    assert "The job limit was saved." in client.post(url, {"concurrent_jobs": "1"}, follow=True).text

    client.post(url, {"remove": "yes"})

    assert api(bob).get(f"/api/v1{view}/job-limits").json()["items"] == []
    assert len(view_engine.request("POST", "/v2/jobs/activation", json=poll).json()["jobs"]) == 2
    assert "fragile" not in str(list(AuditEvent.objects.values()))


def test_any_job_type_can_have_a_limit_by_rest(view, api, bob):
    url = f"/api/v1{view}/job-limits"
    limit = {"type": "<b>mail/send ", "concurrent_jobs": None, "jobs_per_second": 5}
    limit |= {"jobs_per_minute": None, "is_paused": False}
    assert "not both" in api(bob).post(url, limit | {"jobs_per_minute": 5}, format="json").text
    for wrong in (0, 0.5):
        assert api(bob).post(url, limit | {"jobs_per_second": wrong}, format="json").status_code == 400
    assert api(bob).post(url, limit, format="json").json() == limit
    assert api(bob).get(url).json()["items"] == [limit]
    for status in (200, 404):
        assert api(bob).post(f"{url}/deletion", {"type": limit["type"]}, format="json").status_code == status


def test_a_member_edits_a_cluster_variable_without_overwriting_another_change(view, browser, api, bob):
    client = browser(bob)
    url = f"{view}/cluster-variables"
    new = {"name": "HOST", "expected_version": "none"}
    for wrong in ("example.com", '1, "b": 2'):
        assert "not valid JSON" in client.post(f"{url}/edit", new | {"value": wrong}).text
    assert "&lt;b&gt;" in client.post(f"{url}/edit", new | {"value": '"<b>"'}, follow=True).text
    assert "exists already" in client.post(f"{url}/edit", new | {"value": "1"}).text
    opened = client.get(f"{url}/edit?name=HOST").context["form"].initial
    exact = "0.1234567890123456789012"
    assert api(bob).post(f"/api/v1{url}", {"name": "HOST", "value": exact}, format="json").status_code == 200
    assert "has changed since" in client.post(f"{url}/edit?name=HOST", opened).text
    assert [it["value"] for it in api(bob).get(f"/api/v1{url}").json()["items"]] == [exact]
    assert "HOST" in text_of(client, f"{url}/delete?name=HOST")
    assert "none yet" in client.post(f"{url}/delete?name=HOST", follow=True).text
    assert "HOST" not in str(list(AuditEvent.objects.values()))


def test_an_earlier_engine_keeps_its_page_of_jobs(view, cluster, browser, bob):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.7.0")
    assert "Limit a job type" not in text_of(browser(bob), f"{view}/jobs")
    for path in ("job-limit", "cluster-variables"):
        assert "1.8.0" in browser(bob).get(f"{view}/{path}").text
