"""A world with simulated time, and a catalogue in which every shape can be resized, upgraded and downgraded."""

import random
from dataclasses import asdict

import psycopg
import pytest
from django.db import connection

from billing.models import Plan
from embedded.database import superuser_address
from provisioning import executor, workqueue
from provisioning.models import Channel, Region, Release, Size
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.factories import make_person
from tests.provisioning.conftest import purge_queue, put_on_plan, use_system_role
from tests.provisioning.moves.conftest import FakeDns
from tests.provisioning.simulation.clock import INSTALL, DatabaseClock
from tests.provisioning.simulation.region import SimulatedRegion
from tests.provisioning.simulation.requests import RELEASES, list_sizes
from tests.provisioning.simulation.world import World

# Without triggers and foreign keys. What else refers to an earlier history's clusters is never read.
_FORGET_CLUSTERS = """
SET session_replication_role = replica;
DELETE FROM provisioning_operationstep;
DELETE FROM provisioning_move;
DELETE FROM provisioning_operation;
DELETE FROM provisioning_backup;
DELETE FROM provisioning_cluster;
DELETE FROM provisioning_keptfigures;
DELETE FROM provisioning_selftest;
DELETE FROM provisioning_region WHERE backend = 'simulated';
"""


@pytest.fixture(scope="module")
def superuser(django_db_setup, shared_database, django_db_blocker):
    """A connection beside Flowplane's, whose work is committed: one transaction would slow down with each update."""
    address = superuser_address(shared_database.home)
    with django_db_blocker.unblock(), psycopg.connect(address, dbname="flowplane", autocommit=True) as connected:
        connected.execute(INSTALL)
        use_system_role()
        _fill_catalogue()
        yield connected
        connection.close()
        purge_queue()


@pytest.fixture
def world(superuser, settings, monkeypatch):
    superuser.execute(_FORGET_CLUSTERS)
    superuser.execute("VACUUM provisioning_cluster, provisioning_operation, provisioning_operationstep")
    monkeypatch.setattr(random, "uniform", random.Random(0).uniform)
    # A real watch announces itself with a key that expires in real time.
    monkeypatch.setattr(workqueue, "is_watched", lambda _slug: True)
    clock = DatabaseClock()
    owner = make_person()
    put_on_plan(owner, "team")
    first = SimulatedRegion(clock=clock)
    regions = {"north": first, "south": SimulatedRegion(clock=clock, store=first.store, backups=first.backups)}
    for slug in regions:
        Region.objects.create(slug=slug, name=slug, backend="simulated", domain=f"{slug}.example")
    settings.DNS_KUBECONFIG = "dns.yaml"
    settings.UNDO_WINDOW_SECONDS = 1200
    monkeypatch.setattr(executor, "dns_records", FakeDns)
    monkeypatch.setitem(executor.BACKENDS, "simulated", regions.get)
    executor.backend_of.cache_clear()
    yield World(owner.actor, clock, regions)
    executor.backend_of.cache_clear()


def _fill_catalogue():
    Plan.objects.update(max_clusters=100)
    Size.objects.bulk_create(Size(**asdict(size)) for size in list_sizes())
    Release.objects.filter(pk__in=RELEASES).update(is_offered=True)
    Release.objects.filter(pk=LATER_RELEASE).update(downgrades_to=[CURRENT_RELEASE])
    Channel.objects.get(pk="next").releases.add(*RELEASES)
