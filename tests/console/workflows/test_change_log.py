"""The change log and its undo, in the console and by REST, with a real engine behind them."""

import re
from base64 import b64encode
from uuid import uuid4

import pytest
from django.utils.html import escape, strip_tags

from console.workflows.change_log import SETTING_PAGES
from provisioning.models import Cluster
from provisioning.workflows.contract import ROUTES, members_of
from tenants.models import AuditEvent
from tenants.roles import Role
from tenants.selectors import actor_names
from tests.conftest import read_preview_id
from tests.console.pages import text_of
from tests.factories import make_credential, make_person
from tests.provisioning.rows import make_healthy
from tests.views import MODEL, ORDER_MODEL_BODY, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

# These work on instances, their data, or how people see their lists. Every other change must be in `list_lives`.
NO_SETTINGS = re.compile(
    r"(task|instances|waits|repairs|messages|signals|timers|backlogs|jobs/|documents|deliveries|erasures|drafts)"
    r"|changes|rebuild|import|saved-views|replays|test-runs|.*/(try|test|missed-records|cancellation)$"
)
# Tests of their own cover these.
TESTED_APART = {
    "deploy_models",
    "delete_resource",
    "add_sample",
    "remove_sample",
    "rewind_source",
    "cancel_source_rewind",
}
# No route of the view changes job types, so they are tested in test_credential_job_types.py.
KINDS = set(members_of("LoggedChangeQuery")["kind"]["labels"]) - {"job_types"}
UNDONE, FINAL = True, False


def list_lives(engine):
    """Return for each kind the operation that reads it, and each change with whether it can be undone."""
    hook = {"url": engine.webhook_url, "headers": {"x-key": "hidden"}}
    monitor = {"id": "logged", "name": "Logged", "event_types": ["a"]}
    return {
        "cluster_variable": (
            "list_cluster_variables",
            ("store_cluster_variable", {"name": "a", "scope": "tenant", "value": "0.1234567890123456789012"}, UNDONE),
            ("store_cluster_variable", {"name": "a", "scope": "tenant", "value": "null"}, UNDONE),
            ("delete_cluster_variable", {"name": "a", "scope": "tenant"}, UNDONE),
        ),
        "job_limit": (
            "list_job_limits",
            ("set_job_limit", {"type": "a/b ", "concurrent_jobs": 3}, UNDONE),
            ("set_job_limit", {"type": "a/b ", "jobs_per_minute": 4, "is_paused": True}, UNDONE),
            ("set_job_limit", {"type": "a/b ", "jobs_per_second": 4}, UNDONE),
            ("delete_job_limit", {"type": "a/b "}, UNDONE),
        ),
        "process_pause": ("get_process", ("pause_process", {}, UNDONE), ("resume_process", {}, UNDONE)),
        "limits": (
            "get_engine_limits",
            ("set_engine_limits", {"chain_steps": 50_000}, UNDONE),
            ("set_engine_limits", {"chain_steps": None}, UNDONE),
        ),
        "time_zone": (
            "get_time_zone",
            ("set_time_zone", {"time_zone": "Europe/Berlin"}, UNDONE),
            ("set_time_zone", {"time_zone": None}, UNDONE),
        ),
        "engine_settings": (
            "get_engine_settings",
            ("set_engine_settings", {"unique_business_ids": True}, UNDONE),
            ("set_engine_settings", {"unique_business_ids": False}, UNDONE),
        ),
        "retention": ("get_retention", ("change_retention", {"event_days": 77}, UNDONE)),
        "webhook": (
            "list_webhooks",
            ("create_webhook", hook, UNDONE),
            ("change_webhook", {"name": "Night", "reasons": ["incident", "shortage"], "is_paused": True}, UNDONE),
            ("change_webhook", hook, FINAL),
            ("rotate_webhook_secret", {}, FINAL),
            ("delete_webhook", {}, FINAL),
        ),
        "export": (
            "list_exports",
            ("create_export", {"kind": "events", "destination": hook}, UNDONE),
            ("change_export", {"types": ["incident.*"], "destination": {"format": "single"}}, UNDONE),
            ("change_export", {"includes_variables": True, "includes_business_key": True}, UNDONE),
            ("rotate_export_secret", {}, FINAL),
            ("delete_export", {}, FINAL),
        ),
        "source": (
            "list_sources",
            ("create_source", {"kind": "messages", "kafka": engine.kafka, "topics": ["logged"]}, UNDONE),
            ("change_source", {"message": {"name_from": "header.Kind", "condition": "data.ok"}}, UNDONE),
            ("change_source", {"kafka": {"password": engine.kafka["password"]}}, FINAL),
            ("delete_source", {}, FINAL),
        ),
        "sender_key": (
            "list_sender_keys",
            ("create_sender_key", {"name": "Logged"}, UNDONE),
            ("change_sender_key", {"name": "Renamed", "is_paused": True}, UNDONE),
            ("delete_sender_key", {}, FINAL),
        ),
        "connectors": (
            "get_connectors",
            ("change_connectors", {"is_enabled": False}, UNDONE),
            ("change_connectors", {"is_enabled": True}, UNDONE),
            ("change_connectors", {"is_enabled": True, "runs_agents": False}, UNDONE),
        ),
        "secret": (
            "list_connector_secrets",
            ("store_connector_secret", {"value": "hidden"}, UNDONE),
            ("store_connector_secret", {"value": "hidden"}, FINAL),
            ("delete_connector_secret", {}, FINAL),
        ),
        "monitor": (
            "list_monitors",
            ("create_monitor", monitor, UNDONE),
            ("change_monitor", monitor | {"event_types": ["b"]}, UNDONE),
            ("delete_monitor", {}, UNDONE),
        ),
        "monitor_model": (
            "get_comparison",
            ("delete_monitor_model", {}, FINAL),
            ("store_monitor_model", ORDER_MODEL_BODY, UNDONE),
        ),
        "business_key": (
            "get_business_key",
            *(("choose_business_key", {"variable": it}, UNDONE) for it in ("order", "order.id", "")),
        ),
        "performance": (
            "get_performance_settings",
            ("set_performance_settings", {"split_variable": "country"}, UNDONE),
            ("set_performance_settings", {"target_ms": 5000}, UNDONE),
        ),
    }


def drop_progress(value):
    """Leave out what changes with time, or with any revision."""
    if isinstance(value, dict):
        passing = r"view|etag|use|state|error|progress|lag_ms|.*_at|.*_count"
        return {name: drop_progress(it) for name, it in value.items() if not re.fullmatch(passing, name)}
    return list(map(drop_progress, value)) if isinstance(value, list) else value


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"/clusters/{orders.row.pk}/view"


@pytest.fixture
def call(view, api, alice):
    client = api(alice)

    def run(operation, name="", body=None):
        route = ROUTES[operation]
        response = getattr(client, route.method.lower())(f"/api/v1{view}/{route.fill(name)}", body, format="json")
        assert response.status_code < 300, (operation, response.text)
        return response.json() if response.content else {}

    return run


def find_latest(call):
    return call("list_changes")["items"][0]


def test_every_operation_and_kind_has_a_test_and_a_page(view_engine):
    lives = list_lives(view_engine)
    changing = {it.id for it in ROUTES.values() if it.method != "GET" and not NO_SETTINGS.match(it.path)}
    assert {step[0] for _, *steps in lives.values() for step in steps} | TESTED_APART == changing
    assert {*lives, "deployment", "model_deletion"} == KINDS == set(SETTING_PAGES)


@pytest.mark.parametrize("kind", sorted(KINDS - {"deployment", "model_deletion"}))
def test_each_change_is_logged_and_undone(kind, call, view, view_engine, api, browser, alice):
    view_engine.deploy("logged")
    name = view_engine.add_monitor()["monitor_id"] if kind == "monitor_model" else "logged"
    reading, *steps = list_lives(view_engine)[kind]
    for operation, body, can_undo in steps:
        before = drop_progress(call(reading, name))
        count = call("list_changes")["total"]

        secret = call(operation, name, body).get("secret", "hidden")

        listed = call("list_changes")
        change = listed["items"][0]
        assert (listed["total"], change["kind"], change["changed_by"]) == (count + 1, kind, str(alice.user.pk))
        assert not any(it in str(call("get_change", change["id"])) for it in ("hidden", secret))
        assert ("Preview undo" in text_of(browser(alice), f"{view}/changes/{change['id']}")) is can_undo
        undone = api(alice).post(f"/api/v1{view}/changes/{change['id']}/undo", {}, format="json")
        assert undone.status_code == (200 if can_undo else 409), (operation, undone.text)
        if can_undo:
            assert drop_progress(call(reading, name)) == before
            name = call(operation, name, body).get("id", name)
            assert drop_progress(call(reading, name)) != before


def test_a_member_finds_yesterdays_value_and_restores_it(call, view, browser, alice, bob):
    session = browser(bob)
    for value in ("5000", '"<b>50"'):
        call("store_cluster_variable", body={"name": "THRESHOLD", "value": value})
    assert f"by {alice.user.email}" in text_of(session, f"{view}/cluster-variables")
    listed = session.get(f"{view}/changes?name=threshold").text
    assert '<del class="mono">5000</del>' in listed
    assert "&lt;b&gt;50" in listed
    url = f"{view}/changes/{find_latest(call)['id']}/undo"
    preview_id = session.get(url).context["plan"]["preview_id"]
    call("store_cluster_variable", body={"name": "THRESHOLD", "value": "70"})
    refused = session.post(url, {"preview_id": preview_id})
    assert (refused.status_code, "also undoes 1 later change" in refused.text) == (409, True)

    session.post(url, {"preview_id": refused.context["plan"]["preview_id"]})

    change = find_latest(call)
    assert change["differences"] == [{"name": "value", "before": "70", "after": "5000"}]
    assert change["changed_by"] == str(bob.user.pk)
    assert "nothing to undo" in session.post(url).text
    assert "THRESHOLD" not in str(list(AuditEvent.objects.values()))
    browser(alice).post(f"{view}/changes/{change['id']}/erase")
    assert [it["differences"] for it in call("list_changes", body={"name": "THRESHOLD"})["items"]] == [[]] * 4
    assert "the values of 4 logged changes" in text_of(session, f"{view}/retention")
    assert session.get(f"{view}/retention").context["erasures"][0]["requested_by"] == alice.user.email


def test_nobody_erases_values_in_the_name_of_another(call, view, api, alice):
    call("store_cluster_variable", body={"name": "SIGNED", "value": "1"})
    url = f"/api/v1{view}/changes/{find_latest(call)['id']}/erasure"

    assert api(alice).post(url, {"requested_by": "another"}, format="json").status_code == 400
    assert api(alice).post(url).status_code == 200
    assert call("list_erasures")["items"][0]["requested_by"] == alice.user.email


def test_the_list_has_words_for_settings_and_leaves_a_variables_json_alone(call, view, browser, bob):
    call("set_job_limit", body={"type": "worded", "concurrent_jobs": 1})
    call("set_job_limit", body={"type": "worded", "jobs_per_minute": 1, "is_paused": True})
    call("store_cluster_variable", body={"name": "worded", "value": "true"})

    shown = strip_tags(text_of(browser(bob), f"{view}/changes?name=worded"))

    assert "Paused from no → to yes" in shown
    assert "Jobs per minute from not set → to 1" in shown
    assert "Value to true" in shown


def test_the_list_says_what_it_means_that_a_secret_is_a_setting(call, view, browser, bob):
    call("store_connector_secret", "REGION", {"value": "eu-central", "is_setting": True})

    shown = strip_tags(text_of(browser(bob), f"{view}/changes?name=REGION"))

    assert "Is a setting, and not masked" in shown


def test_an_undo_says_that_it_takes_only_a_part_of_a_later_change_back(call, view, browser, bob):
    call("set_job_limit", body={"type": "partly", "jobs_per_second": 5})
    call("set_job_limit", body={"type": "partly", "jobs_per_second": 3})
    url = f"{view}/changes/{find_latest(call)['id']}/undo"
    call("set_job_limit", body={"type": "partly", "jobs_per_second": 9, "concurrent_jobs": 2})

    shown = text_of(browser(bob), url)

    assert "What those changes did to other fields stays." in shown


def test_undoing_the_latest_deployment_warns_of_no_later_work(call, view, view_engine, browser, bob):
    session = browser(bob)
    first = view_engine.deploy("returned")
    view_engine.deploy("returned")
    url = session.get(f"{view}/changes/{find_latest(call)['id']}").context["undo_url"]
    shown = text_of(session, url)
    assert ("From version 2 to 3" in shown, "later" in strip_tags(shown)) == (True, False)

    session.post(url, {"preview_id": read_preview_id(shown), "note": "Too slow"})

    (version,) = find_latest(call)["versions"]
    assert (
        call("get_resource", version["resource_key"])["content_base64"] == call("get_resource", first)["content_base64"]
    )
    listed = text_of(session, f"{view}/deployments?name=returned")
    assert f"By {bob.user.email}" in listed
    assert "Too slow" in listed


def test_an_undo_names_the_models_that_stay_and_only_the_later_work(call, view, view_engine, api, browser, bob):
    def deploy(*process_ids):
        texts = {f"{it}.bpmn": MODEL.format(process_id=it, revision=uuid4()) for it in process_ids}
        files = [{"name": name, "content_base64": b64encode(text.encode()).decode()} for name, text in texts.items()]
        return call("deploy_models", body={"files": files})["items"]

    deploy("led")
    _, added = deploy("led", "nightly")
    url = f"{view}/changes/{find_latest(call)['id']}/undo"
    deploy("led")
    session = browser(bob)

    shown = text_of(session, url)

    twin = api(bob).post(f"/api/v1{url}?dry_run=true", {}, format="json").json()
    assert twin["staying_models"] == [{"kind": "process", "id": "nightly", "resource_key": added["resource_key"]}]
    (warning,) = twin["preview"]["files"][0]["warnings"]
    assert warning["message"] == "This also undoes the later work of version 3 of 'led'."
    assert all(escape(it) in shown for it in [*twin["warnings"], warning["message"]])
    assert "stay deployed: &#x27;nightly&#x27;" in shown
    for text in (shown, session.post(url, {"preview_id": read_preview_id(shown)}).text):
        assert f"{view}/pause-process?name=nightly" in text
        assert f"{view}/resources/{added['resource_key']}/delete" in text
    assert "Deployed</h1>" in text


def test_a_deployment_is_undone_by_rest_only_as_previewed(view, view_engine, api, bob):
    url = f"/api/v1{view}/changes/{view_engine.add_change()}/undo"

    def preview():
        return {"preview_id": api(bob).post(f"{url}?dry_run=true", {}, format="json").json()["preview_id"]}

    outdated = preview()
    view_engine.deploy("changed")
    assert api(bob).post(url, outdated, format="json").status_code == 409
    assert api(bob).post(url, preview(), format="json").json()["deployment"]["items"][0]["version"] == 4


def test_undoing_a_first_deployment_deletes_its_version(call, view, view_engine, browser, bob):
    view_engine.deploy("mistake")
    browser(bob).confirm(f"{view}/changes/{find_latest(call)['id']}/undo")
    assert call("list_resources", body={"id": "mistake"})["items"] == []
    assert find_latest(call)["differences"] == [{"name": "Version of process mistake", "before": "1", "after": None}]


def test_a_first_deployment_with_running_instances_offers_no_undo(call, view, view_engine, browser, bob):
    view_engine.deploy("used")
    view_engine.start("used")

    shown = text_of(browser(bob), f"{view}/changes/{find_latest(call)['id']}/undo")

    assert "they have 1 running instance" in shown
    assert "Undo change</button>" not in shown


def test_a_credential_is_named_by_its_client_id_only_in_its_organization(alice, charlie):
    client_id = make_credential(alice, name="Deployer").credential.client_id

    names = [actor_names(it.actor, [client_id]) for it in (alice, charlie)]

    assert names == [{client_id: "Deployer (credential)"}, {}]


def test_the_sample_has_an_author_and_pages_join_both_parts_of_the_log(call, alice):
    call("add_sample")
    call("remove_sample")
    wanted = {"changed_by": str(alice.user.pk), "limit": 1, "cursor": ""}
    kinds = []
    while wanted["cursor"] is not None:
        page = call("list_changes", body=wanted)
        kinds.insert(0, page["items"][0]["kind"])
        wanted["cursor"] = page["next_cursor"]
    assert len(kinds) == page["total"]
    assert set(kinds) == {"deployment", "monitor", "model_deletion"}


def test_the_log_gives_nobody_more_than_their_role(call, view, api, alice, bob):
    viewer = api(make_person(alice.organization, role=Role.VIEWER))
    url = f"/api/v1{view}/changes"
    call("store_cluster_variable", body={"name": "SALARY", "value": "1"})
    assert "SALARY" not in viewer.get(url).text
    assert viewer.get(f"{url}/{find_latest(call)['id']}").status_code == 403
    call("change_retention", body={"event_days": 99})
    assert api(bob).post(f"{url}/{find_latest(call)['id']}/undo", {}, format="json").status_code == 403


def test_an_earlier_engine_says_which_release_has_the_log(view, orders, browser, bob):
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.8.0")

    page = browser(bob).get(f"{view}/changes").text

    assert "1.8.0 keeps no change log" in page
    assert "<h1>Not available in this cluster</h1>" in page
    assert "Try again</a>" not in page
