"""Self-tests of an in-memory region: their requests, failures and interruptions."""

from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.core.management import CommandError, call_command
from django.db.models.functions import Now
from django.urls import reverse

from common.errors import Conflict, Permanent
from provisioning.backends.base import FoundVolume
from provisioning.backends.engine.sample_client import CertificateRejected, SampleClient
from provisioning.models import Orphan, Region, SelfTest
from provisioning.reconciler.periodic import take_inventories
from provisioning.services.self_tests import checks, runs, temporary_cluster
from tests.operator_site.operators import act, sign_in, token_client
from tests.periodic_jobs import JOBS
from tests.provisioning.self_tests.commands import checks_with, run_self_test


@pytest.fixture(autouse=True)
def pretend(region, fake_local_region, monkeypatch):
    """The region's row. Its endpoints do not exist, so the client is a fake too."""
    region.writes_backups = True
    monkeypatch.setattr(temporary_cluster, "POLL_SECONDS", 0)
    monkeypatch.setattr(SampleClient, "shake_hands", Mock())
    monkeypatch.setattr(SampleClient, "start_instance", Mock(side_effect=[1, 2]))
    monkeypatch.setattr(SampleClient, "has_instance", lambda _client, key: key == 1)
    return Region.objects.get(pk="pretend")


def after(check, action):
    """Return the options for a test in which something happens after a check."""
    return runs.RunOptions(on_result=lambda result: result.check == check and action())


def expire_lease():
    SelfTest.objects.update(lease_expires_at=Now() - timedelta(seconds=1))


def test_an_operator_requests_a_test_and_reads_its_results(region):
    region.failing.add("backup")
    site = sign_in("fleet")
    api = token_client(site, "fleet")
    page = reverse("admin:provisioning_region_change", args=["pretend"])
    assert reverse("admin:action_region_self_test", args=["pretend"]) in site.get(page).text
    assert api.get("/api/v1/operator/regions/pretend").json()["self_test"] is None

    for query, queued in (("?dry_run=true", 0), ("", 1), ("", 1)):
        response = api.post(f"/api/v1/operator/regions/pretend/self-test{query}", {"reason": "New."}, format="json")
        assert response.status_code < 300
        assert SelfTest.objects.count() == queued
    assert "waiting for the clock process" in site.get(page).text
    assert site.get(reverse("admin:provisioning_region_delete", args=["pretend"])).status_code == 403
    assert JOBS["self_tests"].is_due()
    runs.run_queued()

    assert "The store does not answer.<br>Check FLOWPLANE_BACKUP_S3_ENDPOINT" in site.get(page).text
    shown = api.get("/api/v1/operator/regions/pretend").json()["self_test"]
    assert shown["state"] == "failed"
    assert [check["outcome"] for check in shown["checks"][-4:]] == ["failed", "not_checked", "not_applicable", "passed"]
    assert not JOBS["self_tests"].is_due()


def test_nothing_passes_after_a_failed_start(region):
    region.crash_on_start = True
    test = run_self_test("pretend")
    assert checks_with(test, "failed") == ["start"]
    assert checks_with(test, "passed") == ["settings", "cleanup"]
    assert not region.clusters


def test_a_restore_does_not_pass_without_a_client(monkeypatch):
    monkeypatch.setattr(SampleClient, "shake_hands", Mock(side_effect=Permanent("No such name.")))
    test = run_self_test("pretend")
    assert checks_with(test, "failed") == ["address"]
    assert checks_with(test, "not_checked") == ["certificate", "client", "restore"]


def test_a_wrong_certificate_is_not_blamed_on_the_address(monkeypatch):
    monkeypatch.setattr(temporary_cluster, "time", Mock(monotonic=Mock(side_effect=range(0, 10**6, 10))))
    monkeypatch.setattr(SampleClient, "shake_hands", Mock(side_effect=CertificateRejected("Self-signed.")))
    assert checks_with(run_self_test("pretend"), "failed") == ["certificate"]


def test_an_internal_edge_does_not_prove_the_public_address(settings, monkeypatch):
    settings.INTERNAL_EDGES = {"pretend": ("edge", 26500)}
    monkeypatch.setattr(SampleClient, "shake_hands", Mock(side_effect=[None, Permanent("No such name."), None]))
    test = run_self_test("pretend")
    assert checks_with(test, "failed") == ["address"]
    assert checks_with(test, "warning") == ["scoped_key", "certificate"]
    assert "restore" in checks_with(test, "passed")


def test_the_public_address_does_not_hide_a_wrong_certificate_at_the_internal_edge(settings, monkeypatch):
    def shake_hands(client):
        if client.edge:
            raise CertificateRejected("Self-signed.")

    settings.INTERNAL_EDGES = {"pretend": ("edge", 26500)}
    monkeypatch.setattr(temporary_cluster, "time", Mock(monotonic=Mock(side_effect=range(0, 10**6, 10))))
    monkeypatch.setattr(SampleClient, "shake_hands", shake_hands)
    test = run_self_test("pretend")
    assert checks_with(test, "failed") == ["certificate"]
    assert "FLOWPLANE_INTERNAL_EDGES" in test.results["certificate"]["message"]


@pytest.mark.parametrize(("has_instances", "failed"), [(False, "volume"), (True, "restore")])
def test_wrong_data_fails(monkeypatch, has_instances, failed):
    monkeypatch.setattr(SampleClient, "has_instance", Mock(return_value=has_instances))
    assert checks_with(run_self_test("pretend"), "failed") == [failed]


def test_isolation_does_not_pass_if_its_pod_cannot_run(region, monkeypatch):
    monkeypatch.setattr(checks, "DRIFT_SECONDS", 0)
    region.probes = Mock(check_values=list, find_exposure=Mock(side_effect=Permanent("The pod has no network.")))
    test = run_self_test("pretend")
    assert checks_with(test, "not_checked") == ["isolation"]
    assert test.state == "failed"


def test_ctrl_c_cleans_up(region, monkeypatch):
    monkeypatch.setattr(region, "restore", Mock(side_effect=KeyboardInterrupt))
    assert checks_with(run_self_test("pretend"), "not_checked") == ["restore", "wake"]
    assert not region.clusters
    assert not region.store.objects


def test_a_frozen_test_cannot_continue_after_the_clock_has_ended_it(region, pretend):
    def freeze():
        assert not JOBS["abandoned_self_tests"].is_due()
        with pytest.raises(Conflict, match="already being tested"):
            act("region_self_test", pretend)
        expire_lease()
        runs.end_abandoned()

    runs.run_now(pretend, after("scoped_key", freeze))
    assert checks_with(SelfTest.objects.get(), "passed") == ["settings", "cleanup"]
    assert not region.clusters


def test_maintenance_interrupts_a_test_and_delays_its_cleanup(region, pretend):
    test = runs.run_now(pretend, after("start", lambda: Region.objects.update(maintenance_since=Now())))
    assert "cleanup" in checks_with(test, "not_checked")
    with pytest.raises(Conflict, match="maintenance"):
        act("region_self_test", pretend)
    expire_lease()
    runs.end_abandoned()
    assert region.clusters

    Region.objects.update(maintenance_since=None)
    runs.end_abandoned()
    assert not region.clusters


def test_a_cleanup_that_fails_for_a_day_leaves_an_orphan(region, monkeypatch):
    monkeypatch.setattr(region, "delete", Mock(side_effect=Permanent("Forbidden.")))
    test = run_self_test("pretend")
    assert checks_with(test, "failed") == ["cleanup"]
    take_inventories()
    assert not Orphan.objects.exists()

    SelfTest.objects.update(checks_ended_at=Now() - timedelta(hours=25))
    expire_lease()
    runs.end_abandoned()
    SelfTest.objects.exclude(cleanup_ended_at=None).update(cleanup_ended_at=Now() - timedelta(minutes=3))
    take_inventories()
    assert Orphan.objects.get().cluster_id == test.pk


def test_a_volume_that_flowplane_may_not_delete_is_named(region, pretend):
    def retain():
        region.probes = Mock(discard_volumes=Mock(side_effect=Permanent("Flowplane is not allowed.")))
        region.volumes.append(FoundVolume("pvc-1", SelfTest.objects.get().pk, is_retained=True))

    cleanup = runs.run_now(pretend, after("start", retain)).checks[-1]
    assert cleanup.outcome == "warning"
    assert "pvc-1" in cleanup.message


def test_bad_options_start_nothing():
    for options in (["--size=small"], ["--self-test", "--size=huge"], ["--self-test", "--timeout=0"]):
        with pytest.raises(CommandError, match=r"size|timeout"):
            call_command("check_regions", "pretend", *options)
    assert not SelfTest.objects.exists()
