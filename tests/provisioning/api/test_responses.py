"""API responses for delayed changes, no-op changes and unusual input."""

import json

import pytest
from django.db.models.functions import Now

from billing.models import Plan, Subscription
from provisioning import selectors, services
from provisioning.models import Operation, Region
from provisioning.monitoring.operator_alerts import unfinished
from tenants.models import IdempotencyRecord
from tests.provisioning.api.conftest import CLUSTERS, cluster_body
from tests.provisioning.conftest import cluster_request

pytestmark = pytest.mark.django_db
JSON = "application/json"


@pytest.fixture
def rest(api, alice, region):
    return api(alice)


@pytest.mark.parametrize(
    ("column", "word"), [("maintenance_since", "maintenance"), ("unreachable_since", "unreachable")]
)
def test_dry_run_reports_what_it_would_wait_for(rest, cluster, column, word):
    url = f"{CLUSTERS}/{cluster.pk}?dry_run=true"
    assert rest.delete(url).json()["waits_for"] == ""
    Region.objects.update(**{column: Now()})
    assert word in rest.delete(url).json()["waits_for"]
    assert word in rest.post(f"{CLUSTERS}?dry_run=true", cluster_body(name="new"), format="json").json()["waits_for"]
    assert rest.patch(url, {"name": "renamed"}, format="json").json()["waits_for"] == ""


def test_queued_operation_reports_why_it_waits(rest, cluster):
    location = rest.delete(f"{CLUSTERS}/{cluster.pk}")["Location"]
    Operation.objects.update(error_code="in_maintenance", error_message="The region is in maintenance.")
    assert rest.get(location).json()["waits_for"] == "The region is in maintenance."


def test_noop_change_never_returns_an_unrelated_operation(rest, cluster):
    url = f"{CLUSTERS}/{cluster.pk}"
    suspension = rest.post(f"{url}/suspend").json()
    first, again = (rest.patch(url, {"name": cluster.name}, format="json").json() for _ in range(2))
    assert (first["kind"], first["state"], first["changes"], first["id"]) == ("update", "succeeded", {}, again["id"])
    assert rest.post(f"{url}/suspend").json()["id"] == suspension["id"]


@pytest.mark.parametrize("change", [{}, {"name": "renamed"}])
def test_an_update_does_not_hide_a_failure(rest, cluster, client, alice, change):
    url = f"{CLUSTERS}/{cluster.pk}"
    failed = Operation.objects.filter(pk=rest.post(f"{url}/suspend").json()["id"])
    failed.update(state="failed", error_code="engine_failed", error_message="It failed.", finished_at=Now())
    assert rest.patch(url, change, format="json").status_code == 202
    assert list(unfinished(Operation.objects.all())) == [failed.get()]
    client.force_login(alice.user)
    assert client.get(f"/clusters/{cluster.pk}").context["operation"].id == failed.get().pk


def test_a_taken_name_is_a_conflict(rest, cluster):
    response = rest.post(CLUSTERS, cluster_body(name=cluster.name), format="json")
    assert (response.status_code, response.json()["code"], response.json()["field"]) == (409, "name_taken", "name")


def test_quoted_idempotency_key_is_equivalent_and_replay_keeps_retry_after(rest):
    first, again = (
        rest.post(CLUSTERS, cluster_body(), format="json", headers={"Idempotency-Key": k}) for k in ("a", '"a"')
    )
    assert (first["Retry-After"], again["Retry-After"], again["Idempotent-Replay"]) == ("1", "1", "true")
    IdempotencyRecord.objects.update(key='"old"')
    assert rest.post(CLUSTERS, cluster_body(), format="json", headers={"Idempotency-Key": '"old"'})["Idempotent-Replay"]


def test_a_dry_run_refuses_a_bad_key(rest):
    response = rest.post(
        f"{CLUSTERS}?dry_run=true", cluster_body(), format="json", headers={"Idempotency-Key": "k" * 256}
    )
    assert response.json()["field"] == "Idempotency-Key"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_body_in_a_windows_encoding_is_accepted(rest, encoding):
    body = json.dumps(cluster_body(name="Aufträge"), ensure_ascii=False).encode(encoding)
    assert rest.post(CLUSTERS, body, content_type=JSON).json()["cluster"]["name"] == "Aufträge"


def test_invalid_json_error_names_the_cause(rest):
    causes = {'{"a":1,"a":2}': "more than once", "```json\n{}": "Markdown", "// x\n{}": "comment", '{"a":1,}': "comma"}
    for body, cause in causes.items():
        assert cause in rest.post(CLUSTERS, body, content_type=JSON).json()["detail"]


def test_a_plain_date_is_valid_through_that_day(rest, cluster):
    def create(value):
        body = {"name": str(value), "expires_at": value}
        return rest.post(f"{CLUSTERS}/{cluster.pk}/credentials", body, format="json").json()

    for wrong in ("31.03.2127", "2127-02-30", 5):
        assert "a date such as" in create(wrong)["detail"]
    assert create("2127-03-31")["expires_at"] == "2127-04-01T00:00:00Z"
    assert create("2127-03-31T02:00:00+02:00")["expires_at"] == "2127-03-31T00:00:00Z"
    assert create("9999-12-31")["expires_at"] == "9999-12-31T00:00:00Z"


def names_on_pages(rest, url, **filters):
    pages, cursor = [], ""
    while cursor is not None:
        page = rest.get(url, {"limit": 1, "cursor": cursor, **filters}).json()
        pages.append([item["name"] for item in page["items"]])
        cursor = page["next_cursor"]
    return pages


def test_the_filter_by_phase_looks_past_the_first_batch(rest, alice, monkeypatch):
    monkeypatch.setattr(selectors.clusters, "MAX_LIMIT", 1)
    Subscription.objects.create(organization=alice.organization, plan=Plan.objects.get(slug="team"))
    for name in "abcd":
        operation = services.create_cluster(actor=alice.actor, request=cluster_request(name=name))
        if name in "cd":
            services.request_deletion(actor=alice.actor, cluster_id=operation.cluster_id)
    assert names_on_pages(rest, CLUSTERS, phase="creating") == [["b"], ["a"]]


def test_clusters_are_filtered_by_size(rest, cluster):
    for size, count in (("small", 1), ("small-plus", 0)):
        assert len(rest.get(CLUSTERS, {"plan_type": size}).json()["items"]) == count


def test_organizations_are_paged_like_every_list(rest):
    rest.post("/api/v1/organizations", {"name": "Elm"}, format="json")
    assert names_on_pages(rest, "/api/v1/organizations") == [["Acorn"], ["Elm"]]


def test_empty_form_body_changes_nothing(rest, cluster):
    url = f"{CLUSTERS}/{cluster.pk}"
    rest.patch(url, {"is_protected": True}, format="json")
    assert rest.generic("PATCH", url, content_type="application/x-www-form-urlencoded").json()["changes"] == {}
