"""An organization's export, its closure and the undoing of that."""

from datetime import timedelta
from unittest.mock import Mock, patch
from urllib.parse import urlencode

import pytest
from django.db import DatabaseError, connection, transaction
from django.db.models.functions import Now
from django.urls import reverse

from billing.entitlements import count_free_organizations
from billing.errors import PdfUnavailable
from billing.models import Invoice, InvoiceLine, Plan
from billing.pricing.periods import Period
from billing.selectors.statements import compute_statements
from billing.services.accounts import change_details
from billing.services.collecting.receivables import take_in_invoices
from billing.services.invoicing.invoice_mails import queue_due_mails
from billing.services.invoicing.invoices import run_invoices
from provisioning import services
from provisioning.backends.engine.stores.store import StoreClient
from provisioning.domain.operator_notes import with_note
from provisioning.errors import RegionUnreachable
from provisioning.models import Cluster, Region
from provisioning.services import access, stale_database
from provisioning.services.closing import erasure, export, progress
from tenants import services as tenancy
from tenants.db_time import database_now
from tenants.models import AuditEvent, Closure, Organization
from tenants.roles import Role
from tests.architecture.conftest import fingerprint_rows
from tests.billing.budget_rows import make_question, make_schedule
from tests.billing.payments.steps import issue
from tests.billing.rows import make_price_book
from tests.closing.steps import ORGANIZATION, advance, close, columns_with, end_windows, read_download, run_all
from tests.conftest import web_role
from tests.factories import make_invitation, make_person
from tests.operator_site.operators import act
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import OPERATOR, create_backup, create_healthy, reconcile_until_idle, reloaded
from tests.provisioning.rows import put_on_former_engine
from tests.tenants.mailbox import deliver_all, link_in

pytestmark = pytest.mark.django_db
CLOSURE = f"{ORGANIZATION}/closure"


@pytest.fixture
def owner(api, alice):
    return api(alice)


def test_the_export_has_all_rows_and_no_secret(owner, alice, bob, charlie, orders, monkeypatch):
    monkeypatch.setattr(export, "PAGE_ROWS", 2)
    monkeypatch.setattr("billing.documents.archive.write_pdf", Mock(side_effect=PdfUnavailable("No Pango.")))
    new = access.create_credential(actor=alice.actor, cluster_id=orders.pk, name="worker")
    invitation, invoice = make_invitation(alice.organization)[0], issue(alice)
    orders.operations.update(error_message=with_note("Failed.", "see /var/log"))
    act("organization_suspend", alice.organization)

    files = read_download(owner.get(f"{ORGANIZATION}/export"))

    assert {row["user__email"] for row in files["memberships"]} == {alice.user.email, bob.user.email}
    assert (files["clusters"][0]["name"], files["invoices"][0]["number"]) == ("orders", invoice.number)
    assert files["invoices/missing-pdfs"] == [{"number": invoice.number, "reason": "No Pango."}]
    events = AuditEvent.objects.filter(organization=alice.organization)
    assert sorted(row["id"] for row in files["audit-events"]) == sorted(str(row.pk) for row in events)
    for text in (new.secret, new.secret_row.digest, invitation.token_digest, "/var/log", "Birch"):
        assert text not in str(files)


@pytest.mark.product
def test_the_export_has_the_documents_of_its_own_invoices(owner, alice, charlie):
    change_details(actor=alice.actor, details={"country": "DE"})
    invoice, _ = issue(alice), issue(charlie)
    files = read_download(owner.get(f"{ORGANIZATION}/export"))
    documents = {name: content[:4] for name, content in files.items() if name.startswith("invoices/")}
    assert documents == {f"invoices/{invoice.number}.pdf": b"%PDF", f"invoices/{invoice.number}.xml": b"<?xm"}


def test_a_preview_and_a_wrong_name_change_nothing(owner, alice, orders, api):
    invoice, admin = issue(alice), api(make_person(alice.organization, role=Role.ADMIN))
    before = fingerprint_rows(alice.organization)
    notes = " ".join(owner.post(f"{CLOSURE}?dry_run=true").json()["notes"])
    assert "“orders” is then deleted" in notes
    assert "cuts values at 64 KiB" in notes
    assert f"{invoice.number} is still open" in notes
    assert close(owner, ORGANIZATION, "acorn").json()["field"] == "typed_name"
    assert close(admin, ORGANIZATION, "Acorn").status_code == 403
    assert (fingerprint_rows(alice.organization), deliver_all()) == (before, [])


def test_undoing_brings_everything_back(owner, alice, charlie, orders, runs, bearer, browser, api, client):
    idle = create_healthy(alice, cluster_request(name="idle"))
    services.suspend_cluster(actor=alice.actor, cluster_id=idle.pk)
    new = access.create_credential(actor=alice.actor, cluster_id=orders.pk, name="worker")
    grant = {"grant_type": "client_credentials", "client_id": new.credential.client_id, "client_secret": new.secret}
    robot, console = bearer(alice, "clusters:read"), browser(alice)
    _, token = make_invitation(alice.organization, email=charlie.user.email)

    def works():
        responses = (
            robot.get("/api/v1/clusters"),
            client.post("/oauth/token", urlencode(grant), content_type="application/x-www-form-urlencoded"),
            api(charlie).post("/api/v1/invitations/accept", {"token": token}, format="json"),
            owner.patch(f"/api/v1/clusters/{orders.pk}", {"name": "renamed"}, format="json"),
        )
        assert all(it.status_code < 300 or "being closed" in it.text for it in responses)
        return {runs(orders), *(it.status_code < 300 for it in responses)}

    assert "Undo closure" in console.confirm("/organization/close", {"typed_name": "Acorn"}, follow=True).text
    (message,) = deliver_all()
    assert "Scheduled" in client.get(link_in(message, "closures")).text
    act("organization_suspend", alice.organization)
    act("organization_lift_suspension", alice.organization)
    assert (run_all().state, works()) == ("scheduled", {False})

    Plan.objects.update(max_clusters=0)
    console.confirm("/organization/close/undo")
    assert (works(), runs(idle), owner.get(CLOSURE).status_code) == ({True}, False, 404)


def test_only_an_operator_closes_what_is_protected_or_suspended(owner, alice, orders, site):
    Cluster.objects.update(is_protected=True)
    assert "protection of “orders”" in close(owner, ORGANIZATION, "Acorn").json()["detail"]
    act("cluster_suspend", orders)
    assert close(owner, ORGANIZATION, "Acorn").json()["code"] == "suspended_by_operator"
    act("organization_suspend", alice.organization, reason="Acorn sends spam.")
    assert close(owner, ORGANIZATION, "Acorn").json()["code"] == "organization_suspended"

    page = reverse("admin:action_organization_close", args=[alice.organization.pk])
    preview = site.post(page, {"reason": "Acorn has asked."})
    assert "protected cluster “orders”" in preview.text
    site.post(page, dict(preview.context["hidden"]))
    assert owner.delete(CLOSURE).status_code == 403
    end_windows()
    assert (run_all().state, columns_with("Acorn")) == ("completed", set())
    assert "is completed" in deliver_all()[-1].subject
    alice.user.refresh_from_db()
    assert alice.user.suspended_organization_ids == [alice.organization.pk]


@pytest.mark.product
def test_no_name_is_left_outside_the_invoices(owner, alice, bob, charlie, orders, region, site, client):
    earlier, deleting, former = (create_healthy(alice, cluster_request(name=f"zebra {n}")) for n in range(3))
    for cluster in (orders, earlier, deleting):
        create_backup(alice, cluster)
    for cluster in (earlier, deleting):
        services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    Cluster.objects.filter(pk=earlier.pk).update(delete_after=Now())
    reconcile_until_idle(earlier)
    put_on_former_engine(former)
    owner.patch(f"/api/v1/clusters/{orders.pk}", {"name": "zebra"}, format="json", headers={"Idempotency-Key": "k"})
    access.create_credential(actor=alice.actor, cluster_id=orders.pk, name="zebra worker")
    tenancy.invite_member(actor=alice.actor, email="guest@zebra.example", role="viewer", member_limit=lambda _: 9)
    change_details(actor=alice.actor, details={"legal_name": "Acorn Ltd", "email": "books@zebra.example"})
    make_schedule(alice, orders)
    make_question(alice)
    page = reverse("admin:tenants_organization_change", args=[alice.organization.pk])
    prefix = site.get(page).context["inline_admin_formsets"][0].formset.prefix
    rename = {"name": "Acorn 2", f"{prefix}-TOTAL_FORMS": 0, f"{prefix}-INITIAL_FORMS": 0}
    site.post(page, dict(site.post(page, rename).context["hidden"]))
    issue(alice)
    take_in_invoices(now=database_now())
    queue_due_mails()
    stale_database.mark_stale({"credentials": [lost_secret(alice.organization)]})
    stale_database.acknowledge(actor=OPERATOR)
    Cluster.objects.update(pause_reason="")
    books, others = [*Invoice.objects.values(), *InvoiceLine.objects.values()], fingerprint_rows(charlie.organization)
    names = ("Acorn", "zebra", "orders", "192.0.2.1")
    assert {"django_admin_log.object_repr", "provisioning_installation.report"} < columns_with(*names)

    url = close(owner, ORGANIZATION, "Acorn 2").json()["report_url"]
    assert reloaded(former).former_engine_state == ""
    events = set(AuditEvent.objects.values_list("pk", "at", "actor_id", "action", "target_id"))
    end_windows()
    assert run_all().waits_for == ""

    assert columns_with(*names) == {"billing_invoice.buyer", "billing_invoiceline.shares"}
    own = {"tenants_user.email", "account_emailaddress.email", "tenants_outgoingmail.address"}
    assert columns_with(alice.user.email, bob.user.email) == own
    assert [*Invoice.objects.values(), *InvoiceLine.objects.values()] == books
    assert events < set(AuditEvent.objects.values_list("pk", "at", "actor_id", "action", "target_id"))
    assert (fingerprint_rows(charlie.organization), list(region.inventory())) == (others, [])
    assert Region.objects.get(pk="pretend").cluster_count == 0
    assert {"Clusters: 4", "Backups: 3"} < set(
        client.get(url, headers={"Accept": "application/json"}).json()["removed"]
    )
    assert "Memberships: 2" in client.get(url).text
    for address in (page, reverse("admin:revenue"), reverse("admin:billing_invoice_change", args=[books[0]["id"]])):
        assert site.get(address).status_code == 200


def lost_secret(organization):
    return {"client_id": "c", "secret": "s", "revoked_at": "", "name": "zebra", "organization": str(organization.pk)}


def test_it_waits_for_a_stale_database_a_suspension_and_a_region(owner, alice, orders, region):
    close(owner, ORGANIZATION, "Acorn")
    end_windows()
    stale_database.mark_stale()
    assert run_all().state == "scheduled"
    stale_database.acknowledge(actor=OPERATOR)
    stale_database.unpause_cluster(actor=OPERATOR, cluster=orders)
    assert (run_all().state, len(deliver_all())) == ("scheduled", 2)

    end_windows()
    act("organization_suspend", alice.organization)
    assert "suspension" in run_all().waits_for
    act("organization_lift_suspension", alice.organization)
    with patch.object(region, "delete", side_effect=RegionUnreachable("No answer.")):
        assert "A region has not deleted" in run_all().waits_for
    assert owner.delete(CLOSURE).status_code == 409
    assert orders.operations.filter(kind="delete").count() == 1
    assert run_all().state == "completed"


@pytest.mark.product
def test_a_lost_region_is_awaited_for_a_week_but_its_store_is_emptied(owner, alice, orders, settings, tmp_path):
    def after(days):
        Region.objects.update(lost_since=Now() - timedelta(days=days), unreachable_since=Now() - timedelta(days=9))
        advance()
        return Closure.objects.get()

    create_backup(alice, orders)
    close(owner, ORGANIZATION, "Acorn")
    end_windows()
    assert "A region has not deleted" in after(6).waits_for
    with served_store(tmp_path) as store:
        bucket = StoreClient(store)
        bucket.ensure_bucket()
        for folder in (orders.pk, "other"):
            bucket.write(f"{folder}/segment", b"state")
        values = {name: getattr(store, name) for name in ("endpoint", "bucket", "region", "access_key", "secret_key")}
        settings.BACKUP_STORE = values | {"secret_key": "wrong"}
        assert "store of a lost region" in after(8).waits_for
        settings.BACKUP_STORE = values
        assert "may survive in a lost region" in str(after(8).report["kept"])
        assert list(bucket.keys("")) == ["other/segment"]
    connection.check_constraints()
    assert (Region.objects.get(pk="pretend").cluster_count, columns_with("Acorn", "orders")) == (0, set())


def test_a_crash_leaves_no_half_step(owner, alice, orders):
    close(owner, ORGANIZATION, "Acorn")
    end_windows()
    with patch.object(progress, "_find_remainder", side_effect=SystemExit), pytest.raises(SystemExit):
        advance()
    assert (Closure.objects.get().state, reloaded(orders).lifecycle) == ("scheduled", "suspended")
    tables = (*erasure.ORGANIZATION_TABLES, Mock(rows_of=Mock(side_effect=[Plan.objects.all(), SystemExit])))
    with patch.object(erasure, "ORGANIZATION_TABLES", tables), pytest.raises(SystemExit):
        run_all()
    assert owner.get(CLOSURE).json()["state"] == "settling"
    assert "tenants_auditevent.actor_label" in columns_with(alice.user.email)
    assert "Clusters: 1" in run_all().report["removed"]


def test_fees_end_and_the_last_invoice_is_awaited(owner, alice, monkeypatch):
    key, month = alice.organization.pk, Period.at(database_now())
    make_price_book(monthly_fee=10_000)
    close(owner, ORGANIZATION, "Acorn")
    end_windows()
    Organization.objects.update(created_at=month.since - (month.since - month.previous.since) / 2)
    assert compute_statements([key], month.next, now=month.next.until)[key].net == 0
    assert "follows the end of that month" in run_all().waits_for

    def on_day(day, task):
        monkeypatch.setattr(progress, "database_now", lambda: month.until + timedelta(days=day))
        task(now=progress.database_now())
        return run_all().waits_for

    assert "draft" in on_day(1, run_invoices)
    assert "must be paid" in on_day(5, run_invoices)
    assert "can download" in on_day(5, take_in_invoices)
    assert (owner.get("/api/v1/billing/invoices").status_code, count_free_organizations(alice.user.pk)) == (200, 1)
    assert (on_day(14, run_invoices), count_free_organizations(alice.user.pk)) == ("", 0)
    assert Invoice.objects.latest("month").buyer["name"] == "Acorn"


def test_only_the_system_pseudonymizes_and_only_for_a_completed_closure(owner):
    call = f"SELECT tenants_pseudonymize_audit('{close(owner, ORGANIZATION, 'Acorn').json()['id']}')"
    rewrite = "UPDATE tenants_auditevent SET actor_label = ''"

    def refuse(statement, message="permission denied"):
        with pytest.raises(DatabaseError, match=message), transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(statement)

    refuse(call, "no rows")
    refuse(rewrite)
    with web_role():
        for statement in (call, rewrite, "UPDATE tenants_closure SET state = 'completed'"):
            refuse(statement)
