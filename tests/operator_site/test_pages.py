"""The operator site admits only operators, shows no secrets, and audits every change."""

from __future__ import annotations

import re
from datetime import timedelta
from uuid import uuid4

import pytest
from django.contrib import admin
from django.db import connection
from django.db.models import Model
from django.db.models.functions import Now
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from billing.models import ServiceRules, Subscription
from provisioning.domain.enums import OrphanState, PauseReason
from provisioning.models import Channel, Cluster, Installation, Operation, Orphan, Region, Release
from provisioning.services import orphans, stale_database
from tenants.models import AuditEvent, Credential, CredentialSecret, Invitation, Organization, SigningKey, User
from tests.conftest import WebClient
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, patch_release
from tests.factories import Person
from tests.operator_site.pages import initial_form_data, make_orphan, page, submit
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.rows import put_on_former_engine

pytestmark = [pytest.mark.product, pytest.mark.django_db]


def test_operators_use_the_regular_sign_in_page(client: WebClient) -> None:
    response = client.get("/operator/", follow=True)
    assert response.redirect_chain[-1][0].startswith("/accounts/login/?next=/operator/")
    assert client.get("/operator/login/").status_code == 302


def test_customer_is_denied_access(client: WebClient, alice: Person, cluster: Cluster) -> None:
    client.force_login(alice.user)
    response = client.get(reverse("admin:provisioning_cluster_changelist"), follow=True)
    assert response.status_code == 403
    assert "orders" not in response.content.decode()
    assert "sign in as an operator" in response.content.decode()


def test_a_regions_action_does_not_speak_of_one_organization(site: WebClient, cluster: Cluster) -> None:
    form = site.get(f"/operator/provisioning/region/{cluster.region_id}/actions/self-test/").content.decode()
    assert "Teams read this if the action affects their clusters." in form


def test_every_page_shows_rows_of_every_organization(site: WebClient, cluster: Cluster) -> None:
    ServiceRules.objects.create(
        terms_url="https://seller.example/terms", terms_version="1", support_email="help@seller.example"
    )
    request = site.get("/operator/").wsgi_request
    for model, page_admin in admin.site._registry.items():
        label = f"{model._meta.app_label}_{model._meta.model_name}"
        listed = page(site, f"{label}_changelist")
        row: Model | None = page_admin.get_queryset(request).first()
        assert row is not None, f"the test has no {label}"
        assert str(row.pk) in listed or str(row) in listed, label
        shown = listed + page(site, f"{label}_change", row.pk)
        shown += page(site, f"{label}_add") if page_admin.has_add_permission(request) else ""
        assert not re.findall(r"\w+ object \(|object at 0x|icon-no\.svg|<cluster id>", shown), label


def test_only_flowplane_apps_have_pages() -> None:
    assert {model._meta.app_label for model in admin.site._registry} == {"tenants", "billing", "provisioning"}


def test_no_secret_is_ever_rendered(site: WebClient, alice: Person, cluster: Cluster) -> None:
    secrets = [
        *CredentialSecret.objects.values_list("digest", flat=True),
        *Invitation.objects.values_list("token_digest", flat=True),
        *User.objects.exclude(password="").values_list("password", flat=True),
    ]
    sealed = [bytes(key.private_sealed).decode() for key in SigningKey.objects.all()]
    shown = page(site, "tenants_user_change", alice.user.pk)
    shown += page(site, "tenants_credential_change", Credential.objects.latest("created_at").pk)
    shown += page(site, "tenants_invitation_change", Invitation.objects.latest("created_at").pk)
    shown += page(site, "tenants_signingkey_change", SigningKey.objects.latest("created_at").pk)
    assert not [secret for secret in secrets + sealed if secret in shown]


def test_clusters_can_be_filtered_by_condition(site: WebClient, cluster: Cluster) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(
        conditions=[
            {"type": "Available", "status": "True", "reason": "PartitionsHealthy"},
            {"type": "Stalled", "status": "False", "reason": "NotStalled"},
        ]
    )
    url = reverse("admin:provisioning_cluster_changelist")
    assert str(cluster.pk) in site.get(f"{url}?available=True").content.decode()
    assert str(cluster.pk) not in site.get(f"{url}?stalled=True").content.decode()
    assert 'runs">Stalled: No' in page(site, "provisioning_cluster_change", cluster.pk)


def test_preview_shows_steps_without_executing_them(site: WebClient, cluster: Cluster, region: FakeRegion) -> None:
    text = page(site, "provisioning_cluster_preview", cluster.pk)
    assert "Prepare the engine release" in text
    assert "Wait until all partitions are healthy" in text
    assert "license_key" not in text
    assert not [call for call in region.calls if "observe" not in str(call)]
    assert Operation.objects.get(cluster=cluster).state == "pending"


def test_reconcile_now_makes_the_cluster_due_and_is_audited(site: WebClient, operator: User, cluster: Cluster) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(due_at=None)
    url = reverse("admin:provisioning_cluster_reconcile", args=[cluster.pk])
    assert site.get(url).status_code == 405
    assert site.post(url).status_code == 302
    cluster.refresh_from_db()
    assert cluster.due_at is not None
    event = AuditEvent.objects.get(target_id=str(cluster.pk), action="operator.cluster.woken")
    assert (event.actor_kind, event.actor_label) == ("operator", operator.email)
    assert event.organization_id == cluster.organization_id


def test_catalogue_change_is_audited_with_old_and_new_values(site: WebClient, operator: User, cluster: Cluster) -> None:
    url = reverse("admin:provisioning_region_change", args=["pretend"])
    response = submit(
        site, url, initial_form_data(site, url) | {"name": "Pretended", "max_clusters": 10, "is_open": ""}
    )
    assert response.status_code == 302, response.content.decode()
    assert Region.objects.get(slug="pretend").is_open is False
    event = AuditEvent.objects.get(action="operator.region.changed", target_id="pretend")
    assert event.changes["is_open"] == [True, False]
    assert event.changes["name"] == ["Pretend", "Pretended"]
    assert event.actor_id == str(operator.pk)


def test_saving_a_form_keeps_concurrent_changes(
    site: WebClient, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    def update_concurrently(region: Region) -> None:
        """Update the row after the form has read it and before the form saves it."""
        Region.objects.filter(pk="pretend").update(cluster_count=8, unreachable_reason="It is on fire.")

    monkeypatch.setattr(Region, "clean", update_concurrently)
    url = reverse("admin:provisioning_region_change", args=["pretend"])
    assert 'name="initial-is_open"' in page(site, "provisioning_region_change", "pretend")
    form = initial_form_data(site, url)
    Region.objects.filter(pk="pretend").update(is_open=False, max_clusters=9)
    response = submit(site, url, form | {"name": "Pretended"})
    assert response.status_code == 302, response.content.decode()
    region = Region.objects.get(pk="pretend")
    assert (region.name, region.is_open, region.max_clusters) == ("Pretended", False, 9)
    assert (region.cluster_count, region.unreachable_reason) == (8, "It is on fire.")
    event = AuditEvent.objects.get(action="operator.region.changed", target_id="pretend")
    assert event.changes == {"name": ["Pretend", "Pretended"]}


def test_saving_a_form_keeps_concurrently_added_releases(site: WebClient, cluster: Cluster) -> None:
    channel = Channel.objects.get(slug="stable")
    url = reverse("admin:provisioning_channel_change", args=["stable"])
    form = initial_form_data(site, url)
    fresh = Release.objects.exclude(channels=channel).first()
    assert fresh is not None
    channel.releases.add(fresh)
    response = submit(site, url, form | {"name": "Steady"})
    assert response.status_code == 302, response.content.decode()
    channel.refresh_from_db()
    assert channel.name == "Steady"
    assert fresh in channel.releases.all()


def test_region_list_shows_status_with_a_constant_query_count(site: WebClient, cluster: Cluster) -> None:
    def listed() -> tuple[str, int]:
        with CaptureQueriesContext(connection) as queries:
            text = page(site, "provisioning_region_changelist")
        return text, len(queries)

    Region.objects.filter(pk="pretend").update(max_clusters=8, answered_at=Now())
    listed()  # warm up: some queries run only once per session
    text, count = listed()
    assert "1 of 8 (12 %)" in text
    for number in range(5):
        fields = {
            "unreachable_since": Now(),
            "unreachable_reason": "Renew the credentials.",
            "maintenance_since": Now(),
        }
        Region.objects.create(slug=f"r{number}", name="R", backend="pretend", domain="r.example", **fields)
    text, again = listed()
    assert "Maintenance since 20" in text
    assert "Renew the credentials." in text
    assert again == count


def test_maintenance_buttons_work_and_are_audited(site: WebClient, cluster: Cluster) -> None:
    def act(name: str, **fields: str) -> str:
        url = reverse("admin:provisioning_region_act", args=["pretend", name])
        assert site.get(url).status_code == 405
        return str(submit(site, url, fields, follow=True).content.decode())

    assert "Pretend is in maintenance." in act("begin-maintenance", note="Until noon.")
    assert "No earlier reconciliations are in progress." in page(site, "provisioning_region_change", "pretend")
    assert Region.objects.get(pk="pretend").maintenance_note == "Until noon."
    assert "This region is already in maintenance." in act("begin-maintenance")
    assert "Maintenance of Pretend has ended" in act("end-maintenance")
    shown = page(site, "provisioning_region_relocations", "pretend")
    assert cluster.name in shown
    assert "Outlook" in shown
    actions = AuditEvent.objects.filter(target_id="pretend", organization=None).values_list("action", flat=True)
    kinds = ("maintenance_begun", "maintenance_ended")
    assert set(actions) == {f"operator.region.{kind}" for kind in kinds}
    for name, slug in (("begin-nothing", "pretend"), ("begin-maintenance", "mars")):
        assert submit(site, reverse("admin:provisioning_region_act", args=[slug, name])).status_code == 404
    assert site.get(reverse("admin:provisioning_region_relocations", args=["mars"])).status_code == 404


def test_new_kubernetes_region_gets_a_default_limit(site: WebClient) -> None:
    def add(slug: str, **fields: str) -> int | None:
        body = {
            "slug": slug,
            "name": slug,
            "domain": "k.example",
            "is_open": "on",
            "labels": "country=de, a=b",
            **fields,
        }
        response = submit(site, reverse("admin:provisioning_region_add"), body)
        assert response.status_code == 302, response.content.decode()
        region = Region.objects.get(pk=slug)
        assert region.labels == ["country=de", "a=b"]
        return region.max_clusters

    assert add("k1", backend="kubernetes") == 4000
    assert add("k2", backend="kubernetes", max_clusters="7") == 7
    refused = submit(
        site,
        reverse("admin:provisioning_region_add"),
        {"slug": "k3", "name": "k3", "domain": "k.example", "backend": "kubernetes", "labels": "gold"},
    )
    assert "“gold” is not a valid label. Use name=value" in refused.content.decode()


def test_a_mistyped_release_is_refused(site: WebClient) -> None:
    url = reverse("admin:provisioning_release_add")
    refused = submit(site, url, {"version": "v1.1.7", "upgrades_from": "1.0"}).content.decode()
    assert "such as 1.2.1." in refused
    assert "There is no release 1.0." in refused
    assert (
        submit(
            site, url, {"version": patch_release(7), "upgrades_from": f"{CURRENT_RELEASE}, {LATER_RELEASE}, "}
        ).status_code
        == 302
    )


def test_channel_releases_are_audited_by_version(site: WebClient, region: FakeRegion) -> None:
    url = reverse("admin:provisioning_channel_change", args=["stable"])
    assert (
        submit(site, url, initial_form_data(site, url) | {"releases": [CURRENT_RELEASE, LATER_RELEASE]}).status_code
        == 302
    )
    event = AuditEvent.objects.get(action="operator.channel.changed", target_id="stable")
    assert event.changes == {"releases": [[CURRENT_RELEASE], [CURRENT_RELEASE, LATER_RELEASE]]}


def test_operator_changes_an_organizations_plan(site: WebClient, alice: Person) -> None:
    fields = {"organization": str(alice.organization.pk), "plan": "team"}
    assert submit(site, reverse("admin:billing_subscription_add"), fields).status_code == 302
    assert Subscription.objects.get(organization=alice.organization).plan_id == "team"
    event = AuditEvent.objects.get(action="operator.subscription.added", organization=alice.organization)
    assert event.changes["plan"] == [None, "team"]


def test_only_a_superuser_can_appoint_operators(site: WebClient, alice: Person) -> None:
    url = reverse("admin:tenants_user_change", args=[alice.user.pk])
    inline = {"memberships-TOTAL_FORMS": 0, "memberships-INITIAL_FORMS": 0}
    assert site.post(url, {"is_active": "on", "is_staff": "on", "is_superuser": "on", **inline}).status_code == 302
    alice.user.refresh_from_db()
    assert (alice.user.is_staff, alice.user.is_superuser) == (False, False)


def test_history_and_clusters_cannot_be_edited(site: WebClient, cluster: Cluster) -> None:
    event = AuditEvent.objects.filter(target_id=str(cluster.pk)).latest("at")
    assert site.post(reverse("admin:tenants_auditevent_change", args=[event.pk]), {"action": "x"}).status_code == 403
    assert site.post(reverse("admin:tenants_auditevent_delete", args=[event.pk]), {"post": "yes"}).status_code == 403
    changed = site.post(reverse("admin:provisioning_cluster_change", args=[cluster.pk]), {"name": "x"})
    assert changed.status_code == 403
    assert Organization.objects.filter(pk=cluster.organization_id).exists()


# --- paused clusters, orphans and a stale database ------------------------------------------------------------------


def event_of(action: str) -> AuditEvent:
    return AuditEvent.objects.get(action=action)


def test_paused_cluster_is_shown_filtered_and_unpaused(site: WebClient, operator: User, cluster: Cluster) -> None:
    url = reverse("admin:provisioning_cluster_changelist")
    assert "Unpause cluster" not in page(site, "provisioning_cluster_change", cluster.pk)
    Cluster.objects.filter(pk=cluster.pk).update(pause_reason=PauseReason.STALE_DATABASE, due_at=None)
    for query, is_found in (("any", True), ("set_back", True), ("unexplained", False)):
        assert (str(cluster.pk) in site.get(f"{url}?hold={query}").content.decode()) is is_found
    assert "Paused (stale database)" in page(site, "provisioning_cluster_change", cluster.pk)
    unpause = reverse("admin:provisioning_cluster_unpause", args=[cluster.pk])
    assert site.get(unpause).status_code == 405
    site.post(unpause)
    cluster.refresh_from_db()
    assert (cluster.pause_reason, cluster.due_at is not None) == ("", True)
    event = event_of("operator.cluster.released")
    assert (event.actor_label, event.changes) == (operator.email, {"hold": ["set_back", ""]})
    assert "was not paused" in site.post(unpause, follow=True).content.decode()
    assert AuditEvent.objects.filter(action="operator.cluster.released").count() == 1
    assert site.post(reverse("admin:provisioning_cluster_unpause", args=[uuid4()])).status_code == 404


def test_orphan_is_adopted_after_a_preview(site: WebClient, operator: User, alice: Person, region: FakeRegion) -> None:
    entry = make_orphan(alice)
    text = page(site, "provisioning_orphan_change", entry.pk)
    assert "a running engine" in text
    assert "Adopting recreates this cluster record" in text
    assert "<td>Stale database</td>" in text
    assert not Cluster.objects.filter(pk=entry.cluster_id).exists()
    adopt = reverse("admin:provisioning_orphan_adopt", args=[entry.pk])
    assert site.get(adopt).status_code == 405
    response = site.post(adopt, follow=True)
    assert "“lost” belongs to Acorn again" in response.content.decode()
    row = Cluster.objects.get(pk=entry.cluster_id)
    assert (row.name, row.organization) == ("lost", alice.organization)
    assert event_of("operator.leftover.adopted").actor_label == operator.email
    again = site.post(adopt, follow=True).content.decode()
    assert "has already been handled" in again
    assert "Adopt cluster" not in page(site, "provisioning_orphan_change", entry.pk)


@pytest.mark.parametrize(
    ("manifest", "message"),
    [
        ({"organization": str(uuid4())}, "names no known organization"),
        ({"plan_type": "gigantic"}, "manifest is incomplete or invalid"),
        ({"drill": "yes"}, "a temporary copy from a restore test"),
    ],
)
def test_orphan_that_cannot_be_adopted_shows_the_reason(
    site: WebClient, alice: Person, region: FakeRegion, manifest: dict[str, str], message: str
) -> None:
    entry = make_orphan(alice, **manifest)
    text = page(site, "provisioning_orphan_change", entry.pk)
    assert message in text
    assert "Adopt cluster" not in text
    refused = site.post(reverse("admin:provisioning_orphan_adopt", args=[entry.pk]), follow=True)
    assert message in refused.content.decode()
    assert not Cluster.objects.filter(pk=entry.cluster_id).exists()


def test_operator_deletes_an_orphan(site: WebClient, operator: User, alice: Person, region: FakeRegion) -> None:
    entry = make_orphan(alice)
    assert "This cannot be undone" in page(site, "provisioning_orphan_change", entry.pk)
    response = site.post(reverse("admin:provisioning_orphan_remove", args=[entry.pk]), follow=True)
    assert "as soon as the region allows" in response.content.decode()
    entry.refresh_from_db()
    assert entry.state == OrphanState.REMOVING
    assert event_of("operator.leftover.removal_requested").actor_label == operator.email
    assert site.post(reverse("admin:provisioning_orphan_remove", args=[uuid4()])).status_code == 404


def test_closed_orphans_are_hidden_by_default(site: WebClient, alice: Person, region: FakeRegion) -> None:
    entry = make_orphan(alice)
    orphans.record_removed(entry)
    url = reverse("admin:provisioning_orphan_changelist")
    assert str(entry.cluster_id) not in site.get(url).content.decode()
    assert str(entry.cluster_id) in site.get(f"{url}?ended=yes").content.decode()
    page(site, "provisioning_orphan_change", entry.pk)


def test_stale_database_is_reported_and_acknowledged(site: WebClient, operator: User, cluster: Cluster) -> None:
    row = Installation.objects.get()
    acknowledge = reverse("admin:provisioning_installation_acknowledge")
    assert "Current: no region" in page(site, "provisioning_installation_change", row.pk)
    assert "nothing to acknowledge" in site.post(acknowledge, follow=True).content.decode()
    lost = {
        "client_id": "lost-client",
        "secret": "fps_lost",
        "name": "order workers",
        "organization": "x",
        "cluster": "y",
        "created_at": "z",
        "revoked_at": "",
    }
    stale_database.mark_stale({"beat": 99, "credentials": [lost]})
    text = page(site, "provisioning_installation_change", row.pk)
    assert "Stale: a region" in text
    assert "lost-client" in text
    assert f"{reverse('admin:provisioning_cluster_changelist')}?hold=any" in text
    assert site.get(acknowledge).status_code == 405
    site.post(acknowledge)
    row.refresh_from_db()
    assert row.stale_since is None
    assert event_of("operator.installation.acknowledged").actor_label == operator.email
    cluster.refresh_from_db()
    assert cluster.pause_reason == PauseReason.STALE_DATABASE, "a cluster that differs must stay paused"


def test_installation_page_works_before_its_row_exists(site: WebClient, region: FakeRegion) -> None:
    page(site, "provisioning_installation_changelist")
    assert site.post(reverse("admin:provisioning_installation_acknowledge")).status_code == 404


def test_backups_orphans_and_installation_are_read_only(site: WebClient, alice: Person, cluster: Cluster) -> None:
    for name, row in (
        ("backup", cluster.backups.get()),
        ("orphan", Orphan.objects.latest("found_at")),
        ("installation", Installation.objects.get()),
    ):
        assert site.post(reverse(f"admin:provisioning_{name}_change", args=[row.pk]), {"state": "x"}).status_code == 403
        assert site.get(reverse(f"admin:provisioning_{name}_add")).status_code == 403


def test_missing_cluster_is_shown_without_actions(site: WebClient, cluster: Cluster) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(was_healthy=True, created_at=Now() - timedelta(days=1))
    orphans.record_missing(cluster.region, [])
    entry = Orphan.objects.get(cluster_id=cluster.pk)
    assert f"Missing cluster {cluster.pk}" in page(site, "provisioning_orphan_changelist")
    shown = page(site, "provisioning_orphan_change", entry.pk)
    assert "none of its resources were found" in shown
    assert "Adopt cluster" not in shown
    assert "Delete orphan" not in shown


def test_a_clusters_page_shows_its_former_engine(site: WebClient, cluster: Cluster) -> None:
    put_on_former_engine(cluster, former_engine_runs=True, former_engine_locations=["Volume data-broker-0"])
    text = site.get(reverse("admin:provisioning_cluster_change", args=[cluster.pk])).text
    assert "<th>Running</th><td>yes</td>" in text
    assert "Volume data-broker-0" in text


def test_clusters_can_be_filtered_by_point_in_time_recovery(site: WebClient, cluster: Cluster) -> None:
    Cluster.objects.filter(pk=cluster.pk).update(archive_days=7, cleanup_error="The store refused to delete.")
    address = reverse("admin:provisioning_cluster_changelist")
    for value, is_listed in (("on", True), ("off", False)):
        assert (str(cluster.pk) in site.get(address, {"archive": value}).content.decode()) == is_listed
    assert "The store refused to delete." in page(site, "provisioning_cluster_change", cluster.pk)
