"""Creating, viewing and changing clusters in the console."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import pytest
from django.db.models.functions import Now

from provisioning import services
from provisioning.domain.enums import StepKind
from provisioning.models import Cluster, OperationStep, Region, Release
from provisioning.selectors import ClusterDetail
from tests.conftest import WebClient
from tests.console.conftest import REGION
from tests.console.pages import clusters, operations, page
from tests.factories import Person
from tests.provisioning.rows import make_healthy

Browser = Callable[[Person], WebClient]


def test_a_valid_form_creates_a_cluster_and_shows_it(
    browser: Browser, alice: Person, form_data: dict[str, str]
) -> None:
    response = browser(alice).confirm(page("cluster_new"), form_data, follow=True)
    row = clusters(alice).get(name="payments")
    assert response.redirect_chain == [(page("cluster", row.pk), 302)]
    text = response.client.get(page("cluster", row.pk)).content.decode()
    assert "Creating" in text
    assert "Stage: </span>Development<" in text
    assert "Start the engine" in text


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"name": ""}, "Enter a name."),
        ({"name": "x" * 51}, "This name has 51 characters. The maximum is 50."),
        ({"name": "pay\u202ements"}, "Character 4 of this name (U+202E) is invisible"),
        ({"plan_type": "gigantic"}, "gigantic is not one of the available choices"),
        ({"region": "atlantis"}, "atlantis is not one of the available choices"),
        ({"release": "stable/1.0"}, "1.0 is not one of the available choices"),
    ],
)
def test_invalid_input_shows_the_error_and_keeps_the_values(
    browser: Browser, alice: Person, form_data: dict[str, str], change: dict[str, str], message: str
) -> None:
    response = browser(alice).confirm(page("cluster_new"), {**form_data, **change})
    text = response.content.decode()
    assert response.status_code == 422
    assert message in text
    assert f'value="{(form_data | change)["name"]}"' in text or not (form_data | change)["name"]
    assert not clusters(alice).exists()


def test_several_regions_allow_placement_by_name_or_label(
    browser: Browser, alice: Person, form_data: dict[str, str]
) -> None:
    session = browser(alice)
    Region.objects.exclude(slug=REGION).update(is_open=False)
    assert region_choices(session) == [REGION], "a single region has no automatic placement"
    fields = {"backend": "local", "domain": "x.example", "max_clusters": 10}
    Region.objects.create(slug="berlin", name="Berlin", labels=["country=de"], **fields)
    Region.objects.create(slug="madrid", name="Madrid", labels=["country=es"], maintenance_since=Now(), **fields)
    assert region_choices(session) == ["", "country=de", "country=es", "berlin", "madrid", REGION]
    for name, choice in (("anywhere", ""), ("german", "country=de"), ("named", "madrid")):
        Cluster.objects.filter(organization=alice.organization).update(lifecycle="deleted")
        session.confirm(page("cluster_new"), {**form_data, "name": name, "region": choice})
    placements = {row.name: row.region_id for row in clusters(alice)}
    assert placements == {"anywhere": "berlin", "german": "berlin", "named": "madrid"}
    refused = session.confirm(page("cluster_new"), {**form_data, "region": "country=es"})
    assert "No region can accept this cluster." in refused.content.decode()
    assert "madrid: it has been in maintenance since" in refused.content.decode()


def region_choices(session: WebClient) -> list[str]:
    """Return the region choices of the new cluster form."""
    return [value for value, _ in session.get(page("cluster_new")).context["form"].fields["region"].choices]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"maintenance_since": Now(), "maintenance_note": "Until noon."}, "when maintenance ends. Note: Until noon."),
        ({"unreachable_since": Now()}, "“Nowhere” has been unreachable since"),
        ({"draining_since": Now()}, "“Nowhere” is draining"),
    ],
)
def test_region_notices_appear_on_the_list_and_the_cluster_page(
    browser: Browser, alice: Person, orders: ClusterDetail, fields: dict[str, Any], message: str
) -> None:
    session = browser(alice)
    urls = (page("clusters"), page("cluster", orders.row.pk))
    for url in urls:
        assert message not in session.get(url).content.decode()
    Region.objects.filter(pk=REGION).update(**fields)
    for url in urls:
        assert message in session.get(url).content.decode()


def test_a_duplicate_name_is_a_field_error(
    browser: Browser, alice: Person, orders: ClusterDetail, form_data: dict[str, str]
) -> None:
    response = browser(alice).confirm(page("cluster_new"), {**form_data, "name": "orders"})
    assert "You already have a cluster named “orders”" in response.context["form"].errors["name"][0]


def test_exceeding_the_plan_limit_shows_an_error(
    browser: Browser, alice: Person, orders: ClusterDetail, form_data: dict[str, str]
) -> None:
    session = browser(alice)
    session.confirm(page("cluster_new"), form_data)
    response = session.confirm(page("cluster_new"), {**form_data, "name": "third"})
    assert "Your plan includes 2 clusters" in response.content.decode()
    assert clusters(alice).count() == 2


def test_the_preview_writes_nothing(browser: Browser, alice: Person, form_data: dict[str, str]) -> None:
    text = browser(alice).post(page("cluster_preview"), form_data).content.decode()
    assert "Prepare the engine release" in text
    assert "Usually takes about" in text
    assert not operations(alice).exists()


def test_the_preview_works_without_javascript(browser: Browser, alice: Person, form_data: dict[str, str]) -> None:
    text = browser(alice).confirm(page("cluster_new"), {**form_data, "foresee": "yes"}).content.decode()
    assert "Prepare the engine release" in text
    assert not clusters(alice).exists()


def test_a_local_region_supports_backups_upgrades_and_single_node_sizes(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    make_healthy(orders.row)
    Region.objects.update(backend="local")
    Cluster.objects.filter(pk=orders.row.pk).update(channel="next")
    session = browser(alice)
    form = session.get(page("cluster_new"))
    sizes = dict(form.context["form"].fields["plan_type"].choices)
    assert {"micro", "small", "resilient", "resilient-plus"} <= sizes.keys()
    assert b"Back up now" in session.get(page("cluster_backups", orders.row.pk)).content
    assert b"act-upgrade" in session.get(page("cluster", orders.row.pk)).content


def test_without_an_open_region_the_form_reports_regions_and_not_sizes(browser: Browser, alice: Person) -> None:
    Region.objects.update(is_open=False)
    response = browser(alice).get(page("cluster_new"))
    assert b"No region is accepting new clusters." in response.content
    assert "Small" not in response.context["form"].fields["plan_type"].help_text


def test_a_former_engine_cluster_shows_the_reason_and_only_its_own_actions(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    Release.objects.create(version="8.5.8")
    Cluster.objects.filter(pk=orders.row.pk).update(release="8.5.8")
    text = browser(alice).get(page("cluster", orders.row.pk)).content.decode()
    assert "no longer runs release 8.5.8" in text
    assert re.findall(r'id="act-([\w-]+)"', text) == ["new-engine", "delete", "stop-former"]
    assert b"(former engine)" in browser(alice).get(page("clusters")).content


def test_the_page_polls_every_second_only_during_an_operation(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    session, url = browser(alice), page("cluster_live", orders.row.pk)
    assert 'hx-trigger="every 1s"' in session.get(url).content.decode()
    operations(alice).update(state="succeeded")
    assert 'hx-trigger="every 10s"' in session.get(url).content.decode()


def test_pages_poll_slowly_during_the_undo_window(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    operation = services.request_deletion(actor=alice.actor, cluster_id=orders.row.pk)
    operation.steps.filter(kind=StepKind.UNDO_WINDOW).update(state="running")
    session = browser(alice)
    for url in (page("cluster_live", orders.row.pk), page("operation_live", operation.pk)):
        assert 'hx-trigger="every 10s"' in session.get(url).content.decode()


def test_a_step_shows_what_it_waits_for(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    OperationStep.objects.filter(operation__cluster=orders.row, kind=StepKind.PREPARE_RELEASE).update(
        state="running", waits_for="the archive arrives from Maven Central: 41 of 203 MB"
    )
    text = browser(alice).get(page("cluster_live", orders.row.pk)).content.decode()
    assert "The archive arrives from Maven Central: 41 of 203 MB" in text
    assert 'state moves">In progress<' in text


@pytest.mark.parametrize(("kind", "is_shown"), [(StepKind.PREPARE_RELEASE, True), (StepKind.ROLLING_RESTART, False)])
def test_the_nodes_of_a_rolling_restart_are_not_shown_as_attempts(browser, alice, orders, kind, is_shown):
    step = OperationStep.objects.filter(operation__cluster=orders.row, kind=StepKind.PREPARE_RELEASE)
    assert step.update(kind=kind, state="running", attempts=6) == 1

    text = browser(alice).get(page("cluster_live", orders.row.pk)).text

    assert ("Attempt 6" in text) is is_shown


@pytest.mark.parametrize("change", ["suspend", "revoke-access"])
def test_a_change_shows_a_preview_first(browser: Browser, alice: Person, orders: ClusterDetail, change: str) -> None:
    session, url = browser(alice), page(f"cluster_{change}", orders.row.pk)
    text = session.get(url).text
    assert (">Preview<" in text, ">check the sender keys<" in text) == (True, change == "revoke-access")
    assert operations(alice).count() == 1
    response = session.confirm(url, {"generation": orders.row.spec_generation})
    assert response.headers["Location"] == page("cluster", orders.row.pk)
    assert operations(alice).count() == 2


def test_a_no_op_change_previews_no_changes(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    text = browser(alice).get(page("cluster_resume", orders.row.pk)).content.decode()
    assert "No changes." in text
    assert "Can be undone" not in text


def test_a_stale_generation_is_rejected_and_refreshed(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, name="orders two")
    url = page("cluster_suspend", orders.row.pk)
    response = browser(alice).post(url, {"generation": 1})
    assert response.status_code == 422
    assert "has changed since you read it" in response.content.decode()
    assert 'name="generation" value="2"' in response.content.decode()


def test_deleting_needs_the_name(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    session, url = browser(alice), page("cluster_delete", orders.row.pk)
    assert "Its data is kept until" in session.get(url).content.decode()
    response = session.confirm(url, {"generation": 1, "typed_name": "order"})
    assert "The name does not match" in response.content.decode()
    assert 'value="order"' in response.content.decode()
    session.confirm(url, {"generation": 1, "typed_name": "orders"})
    assert clusters(alice).get().lifecycle == "deleted"


def test_a_deletion_can_be_undone_during_the_undo_window(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    services.request_deletion(actor=alice.actor, cluster_id=orders.row.pk)
    session = browser(alice)
    text = session.get(page("cluster", orders.row.pk)).content.decode()
    assert "Deletion scheduled" in text
    assert "will be permanently deleted on" in text
    assert page("cluster_suspend", orders.row.pk) not in text
    session.confirm(page("cluster_restore", orders.row.pk), {"generation": 2})
    assert clusters(alice).get().lifecycle == "running"


def test_deleting_a_protected_cluster_links_to_its_settings(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    session = browser(alice)
    form_data: dict[str, Any] = {"name": "orders", "stage": "dev", "is_protected": "on", "generation": 1}
    session.post(page("cluster_settings", orders.row.pk), form_data)
    text = session.get(page("cluster_delete", orders.row.pk)).content.decode()
    assert "protected against deletion" in text
    assert page("cluster_settings", orders.row.pk) in text


def test_rejected_settings_keep_the_entered_values(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    form_data = {"name": "y" * 60, "stage": "test", "generation": 1}
    response = browser(alice).post(page("cluster_settings", orders.row.pk), form_data)
    assert "This name has 60 characters" in response.content.decode()
    assert "y" * 60 in response.content.decode()
    assert clusters(alice).get().name == "orders"


def test_an_operation_can_be_cancelled(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    response = browser(alice).post(page("operation_cancel", orders.current_operation_id), follow=True)
    assert "Cancelled" in response.content.decode()
    assert clusters(alice).get().lifecycle == "deleted"


def test_retrying_an_operation_that_did_not_fail_shows_an_error(
    browser: Browser, alice: Person, orders: ClusterDetail
) -> None:
    response = browser(alice).post(page("operation_retry", orders.current_operation_id), follow=True)
    assert "There is nothing to retry" in response.content.decode()


def test_the_operation_list_is_paginated(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    for number in range(25):
        services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, name=f"orders {number}")
    session = browser(alice)
    first = session.get(page("operations"))
    assert len(first.context["operations"]) == 20
    second = session.get(page("operations"), {"cursor": first.context["next_cursor"]})
    assert len(second.context["operations"]) == 6


def test_an_invalid_cursor_is_rejected(browser: Browser, alice: Person) -> None:
    assert browser(alice).get(page("operations"), {"cursor": "nonsense"}).status_code == 400


def test_the_confirmation_of_a_purge_does_not_say_that_backups_are_kept(browser, alice, orders):
    session, url = browser(alice), page("cluster_delete", orders.row.pk)
    assert "are kept until you delete them" in session.get(url).text

    shown = session.post(url, {"generation": orders.row.spec_generation, "purge": "on"}).text

    assert "At once, the engine" in shown
    assert "are kept until you delete them" not in shown
