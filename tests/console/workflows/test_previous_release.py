"""A cluster's pages, with a real engine of release 1.6.0 behind them."""

import re
from html import unescape
from urllib.parse import urljoin, urlsplit

import pytest
from django.urls import get_resolver

from embedded.home import locate
from provisioning.models import Cluster
from tests.conftest import read_preview_id
from tests.console.pages import page
from tests.decision_models import GOLD, PRICING
from tests.engine_releases import LAST_COMMITS, OLDER_RELEASE
from tests.provisioning.rows import make_healthy
from tests.task_forms import write_model
from tests.views import ViewEngine
from tools.bench.releases import build_release

# This needs the repository's history, which a copy of the source lacks.
pytestmark = [pytest.mark.chaos, pytest.mark.engine, pytest.mark.timeout(900)]


@pytest.fixture(scope="module")
def engine(tmp_path_factory):
    release = build_release(LAST_COMMITS[OLDER_RELEASE], locate().cache)
    with ViewEngine(tmp_path_factory.mktemp("engine")).running(release) as it:
        it.deploy("orders")
        it.add_decision()
        for model in (PRICING.format(id="price"), write_model("checks")):
            it.command("deployments", files={"resources": ("model.bpmn", model)})
        for process in ("orders", "orders", "checks", "price"):
            it.start(process, total=150, **GOLD)
        it.fail_job("orders")
        it.command(f"process-instances/{it.start('orders')}/cancellation", {})
        it.command("messages/publication", {"name": "paid", "correlationKey": "O-1", "timeToLive": 900_000})
        it.deploy("orders")
        it.send_events("o-1", "shop:order.placed", "bank:order.paid")
        for add in (it.add_monitor, it.add_webhook, it.add_export, it.add_source):
            add()
        yield it


@pytest.fixture
def root(orders, engine):
    engine.serve(make_healthy(orders.row))
    Cluster.objects.filter(pk=orders.row.pk).update(release=OLDER_RELEASE)
    return page("cluster", orders.row.pk)


def test_no_page_breaks(browser, alice, orders, root):
    user = browser(alice)
    routes = get_resolver().namespace_dict["console"][1].reverse_dict
    shapes = [routes[name][0][0] for name in routes if isinstance(name, str)]
    waiting = ["/" + shape % {"cluster_id": orders.row.pk} for shape, parts in shapes if parts == ["cluster_id"]]
    searches = ("find?q=o-1", "matches?q=o-1", "processes/orders?variable=order=O-1", "instances?variable=o-1")
    waiting += [f"{root}/view/{search}" for search in searches]
    statuses = {}
    while waiting:
        path = urlsplit(url := waiting.pop()).path
        # A link's parameters may reach further than the bare address.
        if (kind := (path.removeprefix(root), "?" in url)) in statuses:
            continue
        response = user.get(url)
        statuses[kind], text = response.status_code, response.getvalue().decode()
        assert response.status_code < 500, url
        links = (urljoin(url, unescape(it)) for it in re.findall('(?:href|hx-get)="([^"#]+)', text))
        waiting += [link for link in links if link.startswith(root)]
    for name in ("instances", "processes", "monitors", "attention", "alerts", "jobs", "timers", "repairs"):
        found = {status for (path, _), status in statuses.items() if path.startswith(f"/view/{name}")}
        assert found - {405} == {200}, name  # some addresses take only a POST


def test_only_plain_webhooks_take_alerts(browser, alice, root, engine):
    user, new, form = browser(alice), f"{root}/view/alerts/webhooks/new", {"url": engine.webhook_url, "name": "plain"}
    assert "Add Slack" not in user.get(f"{root}/view/alerts").text
    assert "only plain webhooks" in user.post(f"{new}?to=slack", form).text
    assert "whsec_" in user.post(new, form).text


def test_an_instance_can_be_repaired(browser, alice, root, engine):
    user, key = browser(alice), engine.start("orders")
    for action in ("retry?process=orders", f"set_variables?instance={key}", f"cancel?instance={key}"):
        response = user.confirm(f"{root}/view/repairs/new/{action}", {"name": "total", "value": "6"}, follow=True)
        assert (response.status_code, len(response.redirect_chain)) == (200, 1), action


def test_a_bulk_change_shows_the_old_values_of_the_history(browser, alice, root, engine):
    engine.deploy("amounts")
    for amount in (70.25, 80.75):
        key = engine.start("amounts", amount=amount)
    user = browser(alice)
    url = f"{root}/view/repairs/new/set_variables?process=amounts"
    assert "needs the engine 1.8.0" in user.post(url, {"name": "amount", "value": "=1"}).text
    single = user.get(f"{root}/view/repairs/new/set_variables?instance={key}&scope_key={key}&name=amount")
    assert single.context["form"]["value"].value() == "80.75"
    shown = user.post(url, {"name": "amount", "value": "1"})
    assert ">70.25<" in shown.text
    fields = {it.name: it.value() or "" for it in shown.context["form"]} | {"preview_id": read_preview_id(shown.text)}
    assert user.post(url, fields | {"replaces_all": "on"}).status_code == 302
