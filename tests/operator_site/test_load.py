"""The team and the operator see a cluster's bottleneck, and only the team sees the names behind it."""

import json
import time
from dataclasses import asdict
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest
import urllib3

from console.workflows.load import plot_load
from embedded.http_client import wait_for
from flowplane_shared.load import Bottleneck, LoadPeriod, list_starts
from provisioning.backends.engine.client import NodeResponse
from provisioning.backends.engine.figures import read_figures
from provisioning.models import Cluster, ClusterReading
from provisioning.monitoring import readings
from tenants.admin.display import page_of
from tests.console.pages import page, text_of
from tests.engine_releases import OLDER_RELEASE
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = pytest.mark.django_db

CANARY = "canary-4711"
SLOW = asdict(LoadPeriod(sync_ms=250, bottleneck=Bottleneck.SLOW_DISK))
CALM = asdict(LoadPeriod(start=1))


@pytest.fixture
def cluster(alice, region):
    return create_healthy(alice, cluster_request())


def read_node(region, cluster, answer):
    client = SimpleNamespace(request=lambda _method, path, **_: NodeResponse(200, answer(path)))
    region.clusters[cluster.pk].nodes[0].figures = read_figures(client)
    ClusterReading.objects.update(read_at=None)
    readings.read_due()


def report(region, cluster, recent):
    load = {"recent": recent, "periods": [SLOW | {"start": list_starts(time.time())[-5]}]}
    read_node(region, cluster, lambda _: json.dumps({"state": "serving", "reason": "", "load": load}))


@pytest.mark.parametrize(("recent", "sentence"), [(CALM, "has no bottleneck"), (None, "No node has reported")])
def test_an_earlier_bottleneck_stays_visible(site, region, cluster, recent, sentence):
    report(region, cluster, SLOW)
    report(region, cluster, recent)

    text = text_of(site, page_of(cluster))

    assert sentence in text
    assert "Writing to the log takes 250 ms" in text
    assert text.count('<rect class="bottleneck"') == 1


@pytest.mark.parametrize(("minute", "end"), [(15, "now"), (25, "16:20")])
def test_an_earlier_bottleneck_never_ends_in_the_future(rf, monkeypatch, minute, end):
    start = datetime(2027, 1, 3, 16, tzinfo=UTC)
    monkeypatch.setattr("django.utils.timezone.now", lambda: start.replace(minute=minute))
    load = {"recent": CALM, "periods": [SLOW | {"start": int(start.timestamp())}], "missing_nodes": []}

    shown = plot_load(rf.get("/"), load)

    assert f"between 16:00 and {end}:" in shown["earlier"]


@pytest.mark.parametrize("member", ["bottleneck", "sync_ms", "process_id"])
def test_no_text_of_a_node_is_stored(region, cluster, member):
    report(region, cluster, CALM | {member: CANARY})

    assert CANARY not in str(ClusterReading.objects.values().get())


def test_both_pages_say_that_an_earlier_engine_does_not_measure(site, browser, alice, cluster):
    Cluster.objects.update(release=OLDER_RELEASE)

    texts = site.get(page_of(cluster)).text, browser(alice).get(page("view_load", cluster.pk)).text

    assert all("does not measure its load" in text for text in texts)


@pytest.mark.product
@pytest.mark.engine
def test_only_the_team_sees_which_process_costs_most(site, browser, alice, region, cluster, view_engine):
    def ask_management(path):
        return urllib3.request("GET", f"http://127.0.0.1:{view_engine.management_port}/{path}", timeout=60).data

    def is_measured():
        view_engine.start(CANARY)
        return view_engine.request("GET", "/view/v1/load").json()["processes"] or None

    view_engine.serve(cluster)
    view_engine.deploy(CANARY)
    wait_for(is_measured, seconds=60, what="The node's sample")
    read_node(region, cluster, ask_management)

    for_team, for_operator = text_of(browser(alice), page("view_load", cluster.pk)), text_of(site, page_of(cluster))

    assert for_team.count("<figure>") == for_operator.count("<figure>") == 8
    assert "one minute of the last hour" in text_of(browser(alice), f"{page('view_load', cluster.pk)}?range=hour")
    assert CANARY in for_team
    assert CANARY not in for_operator + str(ClusterReading.objects.values().get())
    assert CANARY.encode() not in ask_management("metrics") + ask_management("status?load=true")
