"""Every way into a region obeys reservations and confinements, and other organizations do not see a reserved region."""

import pytest
from django.db.models.functions import Now
from django.urls import reverse
from django.utils import timezone

from common.errors import Conflict, InvalidRequest
from provisioning import selectors, services
from provisioning.errors import InvalidSpec, NoRegionAvailable
from provisioning.models import Announcement, Cluster, Orphan, Region
from provisioning.monitoring import kept
from provisioning.monitoring.status.measuring import measure_regions
from provisioning.monitoring.status.report import KEPT_NAME, load_status
from provisioning.selectors.service_notices import current_notices, public_notices
from provisioning.services import orphans, regions
from provisioning.services.moves.requests import move_cluster, recover_cluster
from provisioning.services.operator.notices import apply_fields
from tenants.models import AuditEvent
from tests.operator_site.operators import act, sign_in, token_client
from tests.operator_site.pages import make_orphan, submit
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import OPERATOR, act_on_region, create_backup
from tests.provisioning.moves.conftest import run_until

pytestmark = pytest.mark.django_db


@pytest.fixture(autouse=True)
def without_local_region():
    Region.objects.filter(pk="local").delete()


def reserve(organization, slug):
    return act("organization_reserve_region", organization, region=slug)


def confine(organization, *slugs):
    act("organization_confine", organization, regions=list(slugs))


def create(person, **fields):
    return services.create_cluster(actor=person.actor, request=cluster_request(name="new", **fields)).cluster


def list_offered(organization):
    return [region.pk for region in selectors.catalogue(organization.pk).regions]


@pytest.fixture(params=["reserved for another", "outside the confinement"])
def barred(request, cluster, acorn, birch):
    """Acorn's cluster in the region `pretend`. Acorn may not use the empty region `other`."""
    if request.param == "reserved for another":
        reserve(birch, "other")
    else:
        confine(acorn, "pretend")
    return cluster


def test_the_catalogue_offers_a_region_only_to_those_who_may_use_it(barred, acorn, birch):
    assert "other" not in list_offered(acorn)
    assert "other" in list_offered(birch)


@pytest.mark.parametrize("slug", ["other", "nowhere"])
def test_a_barred_region_is_refused_like_an_unknown_one(barred, alice, slug):
    with pytest.raises(InvalidSpec) as refusal:
        create(alice, region=slug)

    assert refusal.value.message == f"Unknown region “{slug}”. Available: pretend."


def test_placement_neither_chooses_nor_names_a_barred_region(barred, alice):
    Region.objects.filter(pk="pretend").update(max_clusters=1)

    with pytest.raises(NoRegionAvailable) as refusal:
        create(alice, region="")

    assert refusal.value.message == "No region can accept this cluster. pretend: it is full."


def test_a_move_to_a_barred_region_is_refused(barred, alice):
    with pytest.raises(InvalidSpec, match="there is no such region"):
        move_cluster(actor=alice.actor, cluster_id=barred.pk, region="other")


def test_a_drain_finds_no_place_in_a_barred_region(barred):
    notes = act_on_region("drain", "pretend", pace="now", is_dry_run=True)

    assert notes.endswith("“orders”: No other region can accept this cluster.")


def test_a_recovery_finds_no_place_in_a_barred_region(barred, alice):
    regions.record_unreachable("pretend", "It is not responding.")
    act_on_region("declare-lost", "pretend")

    with pytest.raises(NoRegionAvailable):
        recover_cluster(actor=alice.actor, cluster_id=barred.pk)


def test_an_orphan_is_not_adopted_in_a_barred_region(barred, alice):
    orphan = make_orphan(alice)
    Orphan.objects.update(region="other")

    with pytest.raises(Conflict, match="may not use the region “other”"):
        orphans.adopt(actor=OPERATOR, orphan_id=orphan.pk)


def test_placement_prefers_a_reserved_region_to_an_emptier_one(cluster, alice, acorn):
    reserve(acorn, "pretend")

    assert create(alice, region="").region_id == "pretend"


def test_a_cluster_moves_into_its_reserved_region(cluster, alice, acorn):
    reserve(acorn, "other")
    confine(acorn, "other", "pretend")

    operation = run_until(move_cluster(actor=alice.actor, cluster_id=cluster.pk))

    assert operation.state == "succeeded"


@pytest.fixture
def stranded_backup(cluster, alice, acorn):
    """The backup of a cluster that was deleted before its organization was confined to another region."""
    backup = create_backup(alice, cluster)
    Cluster.objects.update(deleted_at=Now(), lifecycle="deleted", due_at=None)
    confine(acorn, "other")
    return backup


def test_a_copy_does_not_return_to_a_barred_region(stranded_backup, alice):
    assert create(alice, region="", from_backup=stranded_backup.pk).region_id == "other"


def test_a_restore_test_does_not_run_in_a_barred_region(stranded_backup, alice):
    with pytest.raises(NoRegionAvailable, match="can no longer use"):
        services.drill_backup(actor=alice.actor, backup_id=stranded_backup.pk)


@pytest.mark.parametrize("slug", ["pretend", "other"])
def test_a_region_is_not_reserved_while_a_stranger_is_in_it_or_on_the_way(cluster, alice, birch, slug):
    move_cluster(actor=alice.actor, cluster_id=cluster.pk, region="other")

    with pytest.raises(Conflict, match="such as “orders”"):
        reserve(birch, slug)


def test_a_region_is_not_reserved_while_a_stranger_is_confined_to_it(other, acorn, birch):
    confine(acorn, "other")

    with pytest.raises(Conflict, match="is confined to “other”"):
        reserve(birch, "other")


def test_an_organization_is_not_confined_while_it_has_a_cluster_elsewhere(cluster, acorn):
    with pytest.raises(Conflict, match="such as “orders”"):
        confine(acorn, "other")


@pytest.mark.parametrize("slugs", [(), ("nowhere",), ("pretend", "other")])
def test_an_organization_is_confined_only_to_regions_that_it_may_use(other, acorn, birch, slugs):
    reserve(birch, "other")

    with pytest.raises(InvalidSpec, match="Choose one or more of: pretend"):
        confine(acorn, *slugs)


def test_lifting_a_confinement_offers_all_regions_again(other, acorn):
    confine(acorn, "other")

    act("organization_lift_confinement", acorn)

    assert list_offered(acorn) == ["other", "pretend"]


def test_the_end_of_the_last_reservation_lets_no_stranger_in(other, acorn, birch):
    reserve(birch, "other")

    act("organization_end_reservation", birch, region="other")

    assert list_offered(acorn) == ["pretend"]


def test_a_shared_reservation_does_not_end_for_an_organization_with_clusters(cluster, acorn, birch):
    reserve(acorn, "pretend")
    reserve(birch, "pretend")

    with pytest.raises(Conflict, match="such as “orders”"):
        act("organization_end_reservation", acorn, region="pretend")


def test_the_status_page_leaves_a_reserved_region_out(other, acorn):
    reserve(acorn, "other")

    assert [component.id for component in measure_regions(timezone.now())] == ["pretend/engines", "pretend/backups"]


def test_a_reservation_hides_a_region_before_the_next_measurement(other, acorn):
    kept.keep(KEPT_NAME, {"components": [{"id": "other/engines"}, {"id": "pretend/engines"}]})

    reserve(acorn, "other")

    assert load_status().measured.figures["components"] == [{"id": "pretend/engines"}]


def test_a_reserved_regions_notice_reaches_only_its_users(cluster, alice, acorn):
    reserve(acorn, "pretend")

    Announcement.objects.create(kind="outage", text="Down", regions=["pretend"], published_at=Now())

    assert public_notices() == []
    assert [notice.row.text for notice in current_notices(alice.actor)] == ["Down"]


def test_a_notice_does_not_name_a_reserved_region_beside_another(other, acorn):
    reserve(acorn, "other")

    with pytest.raises(InvalidRequest, match="a notice of its own"):
        apply_fields(Announcement(), {"regions": ["other", "pretend"]})


def test_the_public_readiness_check_does_not_name_a_reserved_region(cluster, acorn, client):
    reserve(acorn, "pretend")

    message = client.get("/readyz").json()["checks"]["regions"]["message"]

    assert "pretend" not in message
    assert "a reserved region" in message


def test_a_copy_into_a_barred_region_is_refused(barred, alice):
    backup = create_backup(alice, barred)

    with pytest.raises(InvalidSpec, match="Unknown region"):
        create(alice, region="other", from_backup=backup.pk)


@pytest.fixture
def shared(cluster, charlie):
    """Acorn and Birch both have a cluster in the region `pretend`."""
    create(charlie, region="pretend")


def test_a_refused_reservation_says_how_to_share_the_region(shared, acorn, birch):
    with pytest.raises(Conflict, match=f"“Together with”: {birch.pk}"):
        reserve(acorn, "pretend")


def test_a_region_in_use_is_reserved_for_both_of_its_organizations(shared, acorn, birch):
    url = reverse("admin:action_organization_reserve_region", args=[acorn.pk])

    submit(sign_in("fleet"), url, {"reason": "Their contract.", "region": "pretend", "together_with": f" {birch.pk},"})

    assert Region.objects.get(pk="pretend").reserved_for == [acorn.pk, birch.pk]
    events = AuditEvent.objects.filter(action="operator.organization.reserve_region_requested")
    assert {it.organization_id: set(it.changes) for it in events} == {
        key: {"name", "reason", "region"} for key in (acorn.pk, birch.pk)
    }


def test_a_shared_reservation_ends_for_both_while_their_clusters_stay(shared, acorn, birch):
    body = {"reason": "Their contract.", "region": "pretend", "together_with": [str(birch.pk)]}
    act("organization_reserve_region", acorn, **body)

    token_client(sign_in("fleet"), "fleet").post(
        f"/api/v1/operator/organizations/{acorn.pk}/end-reservation", body, format="json"
    )

    assert Region.objects.get(pk="pretend").reserved_for == []


def test_a_region_is_not_shared_with_an_unknown_organization(other, acorn):
    with pytest.raises(InvalidSpec, match="No organization has the ID “Birch”"):
        act("organization_reserve_region", acorn, region="other", together_with=["Birch"])


def test_a_notice_stays_private_after_the_reservation(other, acorn):
    notice = Announcement.objects.create(kind="outage", text="Down", regions=["other"], is_draft=True)
    reserve(acorn, "other")
    token_client(sign_in("fleet"), "fleet").post(f"/api/v1/operator/notices/{notice.pk}/publish", {}, format="json")

    act("organization_end_reservation", acorn, region="other")

    assert Announcement.objects.get().published_at
    assert public_notices() == []


def test_a_reservation_says_that_the_store_is_shared(cluster, acorn):
    assert "go to the shared store" in " ".join(reserve(acorn, "pretend").notes)
