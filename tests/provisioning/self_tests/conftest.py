"""Regions with real engines."""

import pytest

from provisioning import executor
from provisioning.models import Region
from tenants import tokens
from tests.provisioning.backends.conftest import backup_store, open_folder, region_ports

__all__ = ["backup_store", "open_folder", "region_ports"]


@pytest.fixture
def add_region(db, monkeypatch, settings):
    """A function that adds the region `north` with a given backend."""

    def add(backend, kind, domain):
        settings.CA_CERT_FILE = backend._settings.ca_cert
        monkeypatch.setattr(executor, "backend_of", lambda *_: backend)
        tokens.ensure_signing_key()
        Region.objects.create(slug="north", name="North", backend=kind, domain=domain)

    return add
