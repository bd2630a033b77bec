"""Self-tests of a local region, with real engines and stores."""

import os
import subprocess
import sys
from dataclasses import asdict, replace
from datetime import timedelta

import pytest
from django.db.models.functions import Now

from provisioning import executor
from provisioning.backends.local import LocalBackend
from provisioning.models import Cluster, Orphan, SelfTest
from provisioning.reconciler.periodic import take_inventories
from provisioning.services.self_tests import runs
from tenants import tokens
from tests.periodic_jobs import JOBS
from tests.provisioning.backends.conftest import local_region
from tests.provisioning.backends.minio_store import served_minio
from tests.provisioning.self_tests.commands import checks_with, run_self_test

pytestmark = [pytest.mark.product, pytest.mark.engine]


@pytest.mark.servers
def test_a_sound_region_passes_with_three_nodes(add_region, open_folder, region_ports, settings, tmp_path):
    with served_minio(tmp_path) as minio, local_region(open_folder, region_ports) as local:
        backend = LocalBackend(replace(local, releases=settings.ENGINE_RELEASES, store=minio.store))
        add_region(backend, "local", "north.localhost")
        test = run_self_test("north", "--size=resilient")

        assert test.state == "passed"
        assert checks_with(test, "not_applicable") == ["drift", "isolation", "wake"]
        assert not list(backend.inventory())
        assert list(backend.bucket().keys("")) == ["scoped-keys"]
        assert not Cluster.objects.exists()


def test_a_missing_release_and_store_are_named(add_region, open_folder, region_ports):
    with local_region(open_folder, region_ports) as local:
        add_region(LocalBackend(replace(local, releases={})), "local", "north.localhost")
        test = run_self_test("north")

    assert checks_with(test, "failed") == ["scoped_key", "image"]
    assert checks_with(test, "passed") == ["settings", "cleanup"]


def test_the_clock_cleans_up_after_a_killed_command(committed, backup_store, monkeypatch):
    tokens.ensure_signing_key()
    monkeypatch.setattr(executor, "store_of", lambda _slug: backup_store)
    monkeypatch.setattr(executor, "backend_of", executor.backend_of.__wrapped__)
    backend = executor.backend_of("local", "local")
    names = ("endpoint", "region", "bucket", "access_key", "secret_key")
    variables = {f"FLOWPLANE_BACKUP_S3_{name.upper()}": asdict(backup_store)[name] for name in names}
    database_url = os.environ["FLOWPLANE_DATABASE_URL"]
    variables["FLOWPLANE_DATABASE_URL"] = database_url.replace("flowplane_app@", "flowplane_system@")
    monkeypatch.delenv("FLOWPLANE_BACKUP_S3_SECRET_KEY_FILE", raising=False)
    command = [sys.executable, "manage.py", "check_regions", "local", "--self-test"]
    with subprocess.Popen(command, env=os.environ | variables, stdout=subprocess.PIPE, text=True) as process:
        has_backup = any(line.split()[:2] == ["Backup", "Passed"] for line in process.stdout)
        process.kill()
    test = SelfTest.objects.get()
    assert has_backup, test.results
    assert test.pk in {found.cluster_id for found in backend.inventory()} & backend.bucket().cluster_ids()
    take_inventories()

    SelfTest.objects.update(lease_expires_at=Now() - timedelta(seconds=1))
    assert JOBS["abandoned_self_tests"].is_due()
    runs.end_abandoned()

    assert checks_with(SelfTest.objects.get(), "not_checked") == ["restore", "wake"]
    assert test.pk not in {found.cluster_id for found in backend.inventory()} | backend.bucket().cluster_ids()
    assert not Orphan.objects.filter(cluster_id=test.pk).exists()
