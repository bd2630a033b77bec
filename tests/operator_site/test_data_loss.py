"""A cluster whose majority has lost its data waits for a person, whose decision holds for that loss only."""

from dataclasses import replace
from datetime import UTC, datetime
from uuid import uuid4

import pytest
from django.db.models.functions import Now
from django.urls import reverse

from common.errors import ControlPlaneError
from config.web.openapi import OPERATOR_API
from provisioning import selectors, services
from provisioning.domain.data_loss import DataLoss
from provisioning.models import Cluster, Release
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.services.cluster.clusters import restart_cluster
from tenants import mail
from tenants.admin.display import page_of
from tenants.models import Departure, FormerAddress, OutgoingMail
from tests.operator_site.operators import act, token_client
from tests.operator_site.pages import confirm
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_backup, create_healthy, reconcile_now, reconcile_until_idle

pytestmark = pytest.mark.django_db

LOSS = DataLoss((0, 1), (2,), complete_until=datetime(2025, 5, 1, 12, tzinfo=UTC), next_node=2)


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request(size="resilient-plus"))


@pytest.fixture
def lose(cluster, region):
    def report_loss(**fields):
        region.clusters[cluster.pk].data_loss = replace(LOSS, **fields)
        region.calls.clear()
        reconcile_now(cluster, 3)

    return report_loss


def test_outdated_data_is_explained_and_has_the_same_way_out(site, alice, browser, cluster, lose):
    lose(empty_nodes=(), surviving_nodes=(0, 1, 2), complete_until=None, is_outdated=True)

    assert "nodes 0, 1 and 2 is empty or an older copy" in browser(alice).get(f"/clusters/{cluster.pk}").text
    assert reverse("admin:action_cluster_continue", args=[cluster.pk]) in site.get(page_of(cluster)).text


def test_a_loss_lets_the_tasks_of_former_members_be_moved_again(site, alice, cluster, lose):
    url = reverse("admin:action_cluster_continue", args=[cluster.pk])
    own = {"organization": alice.organization}
    departure = Departure.objects.create(**own, pk=uuid4(), settled_at=Now())
    places = [f"{cluster.pk}/0", f"{uuid4()}/0"]
    address = FormerAddress.objects.create(**own, membership_id=departure.pk, account_id=uuid4(), cleared_in=places)
    lose()

    confirm(site, url, site.post(url, {"reason": "The disks are gone."}))

    assert Departure.objects.get().settled_at is None
    address.refresh_from_db()
    assert address.cleared_in == places[1:]


def test_a_loss_lets_an_unfinished_settlement_visit_the_cluster_again(site, alice, cluster, lose):
    url = reverse("admin:action_cluster_continue", args=[cluster.pk])
    places = [f"{cluster.pk}/0", f"{uuid4()}/0"]
    Departure.objects.create(organization=alice.organization, pk=uuid4(), settling_since=Now(), settled_in=places)
    lose()

    confirm(site, url, site.post(url, {"reason": "The disks are gone."}))

    assert Departure.objects.get().settled_in == places[1:]


def test_a_loss_is_reported_and_an_operator_continues_after_a_preview(site, alice, browser, cluster, region, lose):
    url = reverse("admin:action_cluster_continue", args=[cluster.pk])
    create_backup(alice, cluster)
    assert url not in site.get(page_of(cluster)).text

    lose()

    assert selectors.cluster(alice.actor, cluster.pk).phase == "unhealthy"
    assert "The data is missing on nodes 0 and 1" in browser(alice).get(f"/clusters/{cluster.pk}").text
    assert list(OPERATOR_ALERTS["data_loss"].select(Cluster.objects.all())) == [cluster]
    assert url in site.get(page_of(cluster)).text
    preview = site.post(url, {"reason": "The disks are gone."})
    assert "Data remains on node 2, and is complete up to 2025-05-01 12:00:00 UTC" in preview.text
    assert "That backup may have work that the remaining data lacks" in preview.text
    reconcile_now(cluster)
    assert region.calls == []

    assert confirm(site, url, preview).status_code == 302
    reconcile_until_idle(cluster)

    assert cluster.operations.get(kind="continue").state == "succeeded"
    assert selectors.cluster(alice.actor, cluster.pk).phase == "healthy"
    assert not OPERATOR_ALERTS["data_loss"].select(Cluster.objects.all())
    assert "The disks are gone." in browser(alice).get("/audit").text
    assert "gave up the lost data" in mail.render(OutgoingMail.objects.get(kind="operator_action")).subject


def test_the_api_continues_several_survivors_one_after_another(site, cluster, region, lose):
    lose(surviving_nodes=(2, 3, 4), next_node=4)
    url = f"{OPERATOR_API}clusters/{cluster.pk}/continue"
    assert token_client(site, "support").post(url, {"reason": "Gone."}, format="json").status_code == 403

    assert token_client(site, "fleet").post(url, {"reason": "Gone."}, format="json").json()["effects"]
    reconcile_until_idle(cluster)

    assert region.verbs() == ["continue_after_loss", "start"] * 3


@pytest.mark.parametrize("end", ["carried out", "disks came back", "superseded"])
def test_a_later_loss_needs_a_new_decision(alice, cluster, region, lose, end):
    lose()
    act("cluster_continue", cluster)
    if end == "disks came back":
        region.clusters[cluster.pk].data_loss = None
    if end == "superseded":
        restart_cluster(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_now(cluster)

    lose()

    assert set(region.verbs()) <= {"start"}
    assert selectors.cluster(alice.actor, cluster.pk).phase == "unhealthy"


def test_the_action_is_refused_unless_the_engine_can_continue(cluster, lose):
    def assert_refused(reason):
        with pytest.raises(ControlPlaneError, match=reason):
            act("cluster_continue", cluster)

    assert_refused("does not report")
    lose(absent_nodes=(2,), surviving_nodes=(3,))
    assert_refused("cannot reach node 2")
    lose(surviving_nodes=())
    assert_refused("No node has data")
    lose()
    Cluster.objects.update(lifecycle="suspended")
    assert_refused("suspended")
    Cluster.objects.update(release=Release.objects.get_or_create(version="1.7.0")[0])
    assert_refused("needs release 1.8.0")


def test_the_team_can_restore_a_backup_instead(alice, cluster, lose):
    backup = create_backup(alice, cluster)
    lose()

    services.restore_backup(actor=alice.actor, cluster_id=cluster.pk, backup_id=backup.pk)
    reconcile_until_idle(cluster)

    assert selectors.cluster(alice.actor, cluster.pk).phase == "healthy"


@pytest.fixture
def waiting(cluster, lose):
    """A cluster whose operator has decided to continue, while no cell can tell what was erased."""
    lose(lacks_erasures=True)
    act("cluster_continue", cluster)
    reconcile_now(cluster, 3)
    return cluster


def test_a_decision_waits_for_the_erasures_and_says_so(site, alice, browser, waiting, region):
    assert region.calls == []
    assert "until an intact cell tells which data was erased" in browser(alice).get(f"/clusters/{waiting.pk}").text
    assert "Continue without the erasures" in site.get(page_of(waiting)).text


def test_a_waiting_decision_is_carried_out_when_another_cell_answers(waiting, lose):
    lose()
    reconcile_until_idle(waiting)

    assert waiting.operations.get(kind="continue").state == "succeeded"


def test_an_operator_can_continue_without_the_erasures(site, alice, waiting):
    url = reverse("admin:action_cluster_continue_without_erasures", args=[waiting.pk])

    confirm(site, url, site.post(url, {"reason": "The other cell is gone too."}))
    reconcile_until_idle(waiting)

    assert selectors.cluster(alice.actor, waiting.pk).phase == "healthy"
