"""A credential's job types in the console and by REST, with a real engine behind them."""

import json
import re

import pytest
from django.apps import apps
from joserfc import jws

from flowplane_shared.job_types import MAX_JOB_TYPES, read_revocation
from provisioning.models import Cluster
from tenants import tokens
from tenants.models import Credential
from tenants.roles import Role
from tenants.services.revocations import list_revocations
from tests.console.workflows.served_cluster import cluster, view
from tests.factories import make_person
from tests.views import view_engine

__all__ = ["cluster", "view", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

LIMITED = "jobs:work_listed"


class Worker:
    def __init__(self, client, view, engine, **body):
        self.client, self.engine = client, engine
        credentials = f"/api/v1{view.removesuffix('/view')}/credentials"
        self.created = client.post(credentials, {"name": "warehouse", **body}, format="json").json()
        self.url = f"{credentials}/{self.created['id']}"
        self.page = f"{view}/credentials/{self.created['id']}/job-types"

    def limit(self, *job_types, **members):
        return self.client.put(f"/api/v1{self.page}", {"job_types": job_types, **members}, format="json")

    def read(self):
        return self.client.get(f"/api/v1{self.page}").json()

    def issue_token(self, *scopes):
        client = {name: self.created[name] for name in ("client_id", "client_secret")}
        return tokens.issue_token(**client, audience="", source_address="", scopes=scopes).access_token

    def poll(self, job_type, token=""):
        body = {"type": job_type, "timeout": 1000, "maxJobsToActivate": 1, "requestTimeout": -1}
        return self.engine.request("POST", "/v2/jobs/activation", token or self.issue_token(), json=body).status_code

    def list_min_revisions(self):
        subjects = (subject for subject, _ in list_revocations(self.engine.audience_id))
        return dict(filter(None, map(read_revocation, subjects)))


@pytest.fixture
def create(api, bob, view, view_engine):
    return lambda **body: Worker(api(bob), view, view_engine, **body)


def test_a_list_limits_a_credential_and_stays_out_of_tokens_and_the_database(create):
    worker = create(scopes=["jobs:work", "messages:publish"])
    assert worker.read() == {"is_limited": False, "job_types": []}

    assert worker.limit("marked b", "marked a").json() == {"is_limited": True, "job_types": ["marked a", "marked b"]}

    assert worker.client.get(worker.url).json()["scopes"] == [LIMITED, "messages:publish"]
    assert Credential.objects.get(pk=worker.created["id"]).revocation_number
    token = worker.issue_token("jobs:work")
    assert [worker.poll(job_type, token) for job_type in ("marked a", "marked b", "pay")] == [200, 200, 403]
    worker.limit("marked a")
    assert [worker.poll(job_type, token) for job_type in ("marked a", "marked b")] == [200, 403]
    claims = json.loads(jws.extract_compact(token.encode()).payload)
    assert claims["aud"] == [f"{worker.engine.audience_id}/1/listed"]
    rows = [list(model._base_manager.values()) for model in apps.get_app_config("tenants").get_models()]
    assert "credential.job_types_changed" in str(rows)
    assert "marked a" not in str([claims, rows])


def test_scopes_that_would_bypass_a_list_are_refused(create):
    worker = create()
    assert "instances:write" in worker.limit("pack").json()["detail"]
    assert worker.limit("pack", scopes=["messages:publish"]).json()["field"] == "scopes"
    for wrong in ([], [""], ["x" * 256], list(map(str, range(MAX_JOB_TYPES + 1)))):
        assert worker.limit(*wrong, scopes=[LIMITED]).status_code == 400
    assert worker.read()["is_limited"] is False

    assert worker.limit("pack", scopes=[LIMITED]).status_code == 200

    for scope in ("jobs:work", "instances:read", "models:deploy"):
        refusal = worker.client.patch(worker.url, {"scopes": [LIMITED, scope]}, format="json").json()
        assert "would bypass its list" in refusal["detail"]


def test_each_change_of_job_types_revokes_the_earlier_lists(create):
    worker = create(scopes=[LIMITED])
    assert (worker.read(), worker.poll("pack")) == ({"is_limited": True, "job_types": []}, 403)
    client_id = worker.created["client_id"]
    revisions = []
    for change in (
        lambda: worker.limit("pack"),
        lambda: worker.limit("pack", "ship"),
        lambda: worker.limit("ship"),
        lambda: worker.client.patch(worker.url, {"scopes": ["jobs:work"]}, format="json"),
        lambda: worker.client.patch(worker.url, {"scopes": [LIMITED]}, format="json"),
    ):
        assert change().status_code == 200
        revisions.append(worker.list_min_revisions()[client_id])
    assert revisions[0] < revisions[1] < revisions[2] < revisions[3] == revisions[4]
    assert worker.read()["job_types"] == []

    worker.client.delete(worker.url)

    assert worker.list_min_revisions()[client_id] > revisions[4]


def test_a_token_gets_no_job_by_an_earlier_list_even_if_the_node_lacks_the_revocation(create):
    worker = create(scopes=[LIMITED])
    worker.limit("pack", "pay")
    assert worker.poll("pay") == 200

    # The cluster now has what a restore brings back: a list from before the last change.
    Credential.objects.filter(pk=worker.created["id"]).update(job_types_revision=9 * 10**12)

    assert (worker.poll("pay"), worker.poll("pack")) == (403, 403)
    worker.limit("pack")
    assert (worker.poll("pay"), worker.poll("pack")) == (403, 200)


def test_reading_a_list_whose_change_was_never_confirmed_revokes_the_earlier_ones(create, browser, bob):
    worker = create(scopes=[LIMITED])
    worker.limit("pack", "pay")
    row = Credential.objects.filter(pk=worker.created["id"])
    before = row.values("job_types_revision", "job_types_revocation_number").get()
    worker.limit("pack")
    revoked = worker.list_min_revisions()
    # This is what a lost response leaves behind.
    row.update(**before)
    assert worker.list_min_revisions() != revoked

    page = browser(make_person(bob.organization, role=Role.VIEWER)).get(worker.page)

    assert "<li>pack</li>" in page.text
    assert worker.list_min_revisions() == revoked


def test_the_change_log_has_each_list_with_its_author(create, view, browser, bob):
    worker = create(scopes=[LIMITED])
    for job_types in ("pay", "pack"), ("pack", "pay"), ("pack",):
        worker.limit(*job_types)

    wanted = {"kind": "job_types", "name": worker.created["client_id"]}
    last, first = worker.client.get(f"/api/v1{view}/changes", wanted).json()["items"]

    assert first["action"] == "created"
    assert last["differences"] == [{"name": "job_types", "before": '["pack","pay"]', "after": '["pack"]'}]
    assert last["changed_by"]
    page = browser(bob).get(f"{view}/changes/{last['id']}").text
    assert "Enter the earlier job types" in page
    assert f'href="{view.removesuffix("/view")}/credentials"' in page


def test_a_release_without_lists_gets_no_limited_credential(create, cluster, api, bob):
    worker = create(scopes=["jobs:work"])
    Cluster.objects.filter(pk=cluster.pk).update(release_id="1.9.0")

    refusals = worker.limit("pack"), worker.client.patch(worker.url, {"scopes": [LIMITED]}, format="json")

    assert all("Upgrade the cluster to 1.10.0" in refusal.json()["detail"] for refusal in refusals)


def test_the_console_limits_a_credential_and_says_when_its_list_is_lost(create, browser, bob):
    worker, client = create(), browser(bob)
    assert "instances:write, models:delete" in client.get(worker.page).text
    assert "at least one job type" in client.post(worker.page, {"job_types": " "}).text

    assert client.post(worker.page, {"job_types": "<b>pack</b>\r\n\r\n ship, fast "}).status_code == 302

    assert worker.read()["job_types"] == ["<b>pack</b>", "ship, fast"]
    assert worker.client.get(worker.url).json()["scopes"] == [LIMITED, "messages:publish"]
    assert "&lt;b&gt;pack&lt;/b&gt;, ship, fast" in client.get(worker.page, headers={"HX-Request": "true"}).text
    viewer = browser(make_person(bob.organization, role=Role.VIEWER))
    assert "<li>ship, fast</li>" in viewer.get(worker.page).text
    assert viewer.post(worker.page, {"job_types": "pay"}).status_code == 403

    Credential.objects.filter(pk=worker.created["id"]).update(job_types_revision=9 * 10**12)

    assert "Gets no job" in client.get(worker.page, headers={"HX-Request": "true"}).text
    assert "This credential gets no job" in client.get(worker.page).text
    assert client.post(worker.page, {"job_types": "pack"}).status_code == 302
    assert worker.read()["job_types"] == ["pack"]


def test_a_form_that_was_opened_before_a_colleagues_change_does_not_undo_it(create, browser, bob):
    worker, client = create(scopes=[LIMITED]), browser(bob)
    worker.limit("pack", "pay")

    def read_shown(response):
        return re.search(r'name="shown" value="(\w+)"', response.text)[1]

    shown = read_shown(client.get(worker.page))
    worker.limit("pack")
    refused = client.post(worker.page, {"job_types": "pack\npay\nship", "shown": shown})

    assert "Somebody has changed" in refused.text
    assert worker.read()["job_types"] == ["pack"]
    assert client.post(worker.page, {"job_types": "pack\nship", "shown": read_shown(refused)}).status_code == 302
