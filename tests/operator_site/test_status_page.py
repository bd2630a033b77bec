"""The public status page says what was measured, and "unknown" otherwise."""

import gzip
import re
import socket
from dataclasses import asdict
from datetime import timedelta
from xml.etree.ElementTree import fromstring

import pytest
from django.db import OperationalError
from django.db.models.functions import Now
from django.utils import timezone
from minio import Minio

from common.errors import Temporary
from console import status_page
from provisioning.models import Announcement, Cluster, ClusterReading, KeptFigures, Move, Region
from provisioning.monitoring import edges
from provisioning.monitoring.operator_alerts import OPERATOR_ALERTS
from provisioning.monitoring.status import measuring, recording
from provisioning.monitoring.status.static_copy import StatusCopier
from provisioning.selectors.service_notices import query_recipients
from tests.conftest import WebClient
from tests.operator_site.operators import act
from tests.provisioning.backends.conftest import served_store
from tests.provisioning.conftest import make_clusters
from tests.provisioning.helpers import create_backup
from tests.provisioning.rows import make_backup, offer_other_region

pytestmark = pytest.mark.django_db

EARLIER = Now() - timedelta(minutes=6)


def available(status, reason=""):
    return {"conditions": [{"type": "Available", "status": status, "reason": reason}]}


@pytest.fixture
def fleet(acorn, region):
    Region.objects.exclude(pk="pretend").delete()
    Region.objects.update(answered_at=Now())
    rows = make_clusters(acorn, 40)
    Cluster.objects.update(was_healthy=True, backup_every_hours=1, observed_at=EARLIER, **available("True"))
    return rows


@pytest.fixture
def refusing_address():
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{reserved.getsockname()[1]}"


def report():
    return WebClient().get("/status.json").json()


def measure():
    recording.record_status()
    return " ".join(component["state"] for component in report()["components"])


@pytest.mark.parametrize(
    ("count", "fields", "states"),
    [
        (1, available("False"), "operational operational"),
        (2, available("False"), "degraded operational"),
        (20, available("False"), "outage operational"),
        (20, available("Unknown"), "unknown unknown"),
        (20, {"due_at": EARLIER}, "unknown unknown"),
        (20, available("True", "ArchiveFailing"), "operational outage"),
        (2, {"created_at": Now() - timedelta(days=1)}, "operational degraded"),
        (40, {"lifecycle": "suspended", **available("False")}, "unused unused"),
    ],
)
def test_a_region_is_as_healthy_as_its_clusters(fleet, count, fields, states):
    Cluster.objects.filter(pk__in=[row.pk for row in fleet[:count]]).update(**fields)
    assert measure() == states


def test_silent_nodes_and_failed_backups_count(fleet, django_assert_num_queries):
    for row in fleet[:2]:
        ClusterReading.objects.create(cluster=row, read_at=Now(), nodes=[{"status": measuring.NodeStatus.NO_RESPONSE}])
        make_backup(row, state="failed", finished_at=timezone.now())
    assert measure() == "degraded degraded"
    with django_assert_num_queries(2):
        measuring.measure_regions(timezone.now())


def test_only_a_connection_tells_of_an_unreachable_region(fleet, settings, refusing_address, monkeypatch):
    Region.objects.update(unreachable_since=Now())
    Cluster.objects.update(endpoint_grpc=refusing_address)
    assert measure() == "unknown unknown"
    settings.EDGE_CHECK = True
    assert measure() == "outage unknown"
    asked = []
    monkeypatch.setattr(edges, "find_client_failure", lambda address, *_: asked.append(address))
    assert measure() == "operational unknown"
    assert len(asked) == edges.PROBES_PER_REGION


@pytest.mark.parametrize("setting", ["INTERNAL_EDGES", "EDGE_HEALTH"])
def test_an_edge_that_flowplane_knows_is_watched_by_default(fleet, settings, refusing_address, setting):
    Cluster.objects.update(endpoint_grpc=refusing_address)
    region = Cluster.objects.first().region
    setattr(settings, setting, {region.pk: ("127.0.0.1", int(refusing_address.rpartition(":")[2]))})

    edges.keep_edge_states()

    assert list(OPERATOR_ALERTS["edge_down"].select(Region.objects.all())) == [region]


def test_a_web_process_that_is_down_is_an_outage(fleet, settings, refusing_address, monkeypatch):
    monkeypatch.setattr(measuring, "WEB_PAUSES_SECONDS", (0, 0))
    settings.STATUS_WEB_URL = f"http://{refusing_address}"
    assert measure() == "outage outage operational operational"


def test_each_minute_counts_once_for_90_days_and_a_gap_is_unknown(fleet, monkeypatch):
    now = timezone.now()
    monkeypatch.setattr(timezone, "now", lambda: now)
    for ago, status in ((90, "False"), (3, "False"), (3, "False"), (2, "True"), (1, "True")):
        monkeypatch.setattr(recording, "database_now", lambda ago=ago: now - timedelta(days=ago))
        Cluster.objects.update(**available(status))
        recording.record_status()
    found = report()
    engines = found["components"][0]
    assert (found["state"], engines["state"], engines["operational_percent"]) == ("unknown", "unknown", 66.66)
    assert [(day["state"], day["minutes"]) for day in engines["days"][86:88]] == [
        ("outage", {"outage": 1}),
        ("unknown", {"operational": 1, "unknown": 1439}),
    ]
    assert recording.is_due()
    monkeypatch.undo()
    long_ago = now - timedelta(days=91)
    Announcement.objects.create(text="Old", published_at=long_ago, ends_at=long_ago)
    recording.record_status()
    assert min(KeptFigures.objects.get().figures["days"]) == str(now.date() - timedelta(days=3))
    assert not Announcement.objects.exists()


def test_it_is_served_from_memory_also_without_a_database(
    fleet, alice, browser, monkeypatch, django_assert_num_queries
):
    def fail():
        raise OperationalError

    recording.record_status()
    Announcement.objects.create(kind="outage", text="<b>", published_at=Now(), starts_at=Now())
    client = browser(alice)
    page, data, feed = (client.get(f"/status{suffix}").text for suffix in ("", ".json", ".atom"))
    assert "There is an outage" in page
    assert "&lt;b&gt;" in fromstring(feed).findtext("{*}entry/{*}summary")
    for private in (alice.organization.name, alice.organization.pk, alice.user.email, fleet[0].pk):
        assert str(private) not in page + data + feed
    with django_assert_num_queries(2):  # the test's client changes its role twice
        assert gzip.decompress(client.get("/status", headers={"Accept-Encoding": "gzip"}).content).decode() == page
    later = timezone.now() + measuring.MAX_AGE
    monkeypatch.setattr(status_page, "load_status", fail)
    monkeypatch.setattr(status_page, "monotonic", lambda: float("inf"))
    monkeypatch.setattr(timezone, "now", lambda: later)
    found = client.get("/status.json").json()
    assert (found["state"], len(found["notices"])) == ("unknown", 1)


def test_an_unreachable_region_drafts_one_notice_for_each_outage(fleet):
    def drafts_after(**fields):
        Region.objects.update(**fields)
        recording.record_status()
        return list(Announcement.objects.filter(is_draft=True).values_list("regions", flat=True))

    assert drafts_after(unreachable_since=Now()) == []
    assert drafts_after(unreachable_since=EARLIER) == drafts_after() == [["pretend"]]
    assert report()["notices"] == []
    Announcement.objects.all().delete()
    assert drafts_after() == []
    assert drafts_after(unreachable_since=EARLIER) == [["pretend"]]
    assert drafts_after(unreachable_since=None) == []
    assert drafts_after(unreachable_since=EARLIER) == [["pretend"]]
    Announcement.objects.create(kind="outage", text="Down", regions=["pretend"], published_at=Now())
    assert drafts_after() == []


def engines_of(slug):
    recording.record_status()
    return next((it["state"] for it in report()["components"] if it["id"] == f"{slug}/engines"), None)


def test_the_pause_of_a_move_is_no_outage(orders):
    offer_other_region()
    Region.objects.update(answered_at=Now())
    act("cluster_move", orders, region="other")
    Cluster.objects.update(**available("False", "Moving"))
    assert engines_of("pretend") == "unused"


def test_a_lost_region_stays_an_outage_and_its_notice_follows_recovered_clusters(orders, alice, charlie, api):
    create_backup(alice, orders)
    offer_other_region()
    lost = Region.objects.filter(pk="pretend")
    lost.update(unreachable_since=EARLIER)
    assert engines_of("pretend") == "unknown"
    act("region_declare_lost", lost.get())
    assert engines_of("pretend") == "outage"
    (notice,) = Announcement.objects.all()

    act("cluster_recover", orders, region="other")
    Move.objects.update(switched_at=Now(), old_region="pretend")
    Cluster.objects.update(region="other")
    assert list(query_recipients(notice)) == [alice.user]
    assert [len(api(it).get("/api/v1/notices").json()["items"]) for it in (alice, charlie)] == [1, 0]
    lost.update(unreachable_since=None, answered_at=Now())
    assert engines_of("pretend") == "outage"
    lost.update(is_open=False)
    assert engines_of("pretend") is None


@pytest.mark.product
def test_the_static_copy_has_all_that_its_page_refers_to(fleet, settings, tmp_path):
    recording.record_status()
    copy = StatusCopier()
    with served_store(tmp_path) as store:
        settings.STATUS_STORE = asdict(store) | {"secret_key": "wrong"}
        with pytest.raises(Temporary) as raised:
            copy()
        assert "check the settings FLOWPLANE_STATUS_S3_" in raised.value.internal
        settings.STATUS_STORE = asdict(store)
        copy()
        client = Minio(
            store.endpoint.removeprefix("http://"), store.access_key, store.secret_key, secure=False, region="local"
        )
        assert client.stat_object(store.bucket, "index.html").content_type.startswith("text/html")
    folder = tmp_path / "store" / store.bucket
    page = (folder / "index.html").read_text()
    assert "All services are operational" in page
    assert {(folder / name).is_file() for name in re.findall(r'(?:href|src)="(?!http)([^"?]+)', page)} == {True}
