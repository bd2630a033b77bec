"""The pages and REST routes of monitors and received events, with a real engine behind them."""

import re
from datetime import UTC, datetime, timedelta
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile
from django.template.loader import render_to_string

from console.monitors.forms import MonitorForm
from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import page, text_of
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.views import ORDER_MODEL, ORDER_MODEL_BODY, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]

MARKUP = "<script>alert(1)</script>"
USUAL = ("shop:order.placed", "bank:order.paid", "shop:order.shipped")
ORDERS = {"end_activities": ["order.shipped"]}
PARTS = "console/workflows/monitors/parts"
NO_CASES = {"case_count": 0, "open_count": 0, "typical_ms": None, "systems": []}
MONITOR_PAGES = ("", "/variants", "/comparison")


@pytest.fixture(scope="module")
def history(view_engine):
    """Thirty usual orders, one that was shipped unpaid, and one that has waited for a day."""
    for number in range(30):
        view_engine.send_events(f"key-{number}", *USUAL, data={"iban": "DE-secret", "paid_at": "soon"})
    view_engine.send_events("key-unpaid", USUAL[0], USUAL[2])
    view_engine.send_events("key-stuck & #1", USUAL[0], time=(datetime.now(UTC) - timedelta(days=1)).isoformat())


@pytest.fixture
def view(orders, view_engine, history):
    """The address of the cluster's view."""
    view_engine.serve(make_healthy(orders.row))
    view_engine.delete_monitors()
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def monitor(view, view_engine):
    """The address of a monitor of those orders."""
    return f"{view}/monitors/{view_engine.add_monitor(**ORDERS)['monitor_id']}"


@pytest.fixture
def user(browser, alice):
    return browser(alice)


def wait_for_text(user, url, wanted):
    return wait_for(lambda: text if wanted in (text := text_of(user, url)) else None, seconds=60, what=wanted)


def figures_in(text):
    return {name: re.sub("<.*?>", "", value) for name, value in re.findall("<dt>(.*?)</dt><dd.*?>(.*?)</dd>", text)}


def keys_in(text):
    return re.findall(r'/case\?key=[^"]+">([^<]+)', unescape(text))


def follow(user, text, pattern):
    return text_of(user, unescape(re.search(pattern, text)[1]))


def upload(user, monitor, content):
    return user.post(f"{monitor}/model", {"file": SimpleUploadedFile("mine.bpmn", content)})


def test_only_an_earlier_engine_with_several_cells_offers_no_monitor(user, view, orders):
    Cluster.objects.filter(pk=orders.row.pk).update(size="multicore-8")
    assert "Create monitor" in text_of(user, f"{view}/monitors")
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.9.0")

    text = text_of(user, f"{view}/monitors")

    assert "this cluster has 8. To create one, upgrade the cluster to engine 1.10.0 or later." in text
    assert "Create monitor" not in text


def test_a_monitor_that_waits_for_cells_names_them_and_counts_no_stuck_cases():
    progress = {"is_caught_up": False, "pending_count": 0, "awaited_cells": [2, 3]}
    context = {"monitor": {"id": "orders", "stuck_count": 0, "progress": progress}, "discovery": NO_CASES}

    text = "".join(render_to_string(f"{PARTS}/{name}.html", context) for name in ("progress", "figures"))

    assert "Waiting for cells 2, 3: cases may lack steps" in text
    assert figures_in(text)["Stuck"] == "Unknown"


def test_a_monitor_is_made_from_what_the_cluster_has_seen_and_joins_both_sides(user, view, view_engine):
    view_engine.deploy(process := unique("packing"))
    key = view_engine.start(process, order="key-3")
    assert "/view/v1/events" in text_of(user, f"{view}/monitors")
    offered = text_of(user, f"{view}/new-monitor")
    assert [it for it in ("order.paid", "bank", process) if f'value="{it}"' not in offered] == []
    fields = {"event_types": ["order.paid"], "type_patterns": " order.pl*,order.sh* ", "processes": [process]}
    created = user.post(f"{view}/new-monitor", {"name": "New", "variable_key": "order", **fields})
    assert created["Location"] == f"{view}/monitors/new"
    text = wait_for_text(user, f"{view}/monitors/new/cases?key=+key-3", ">4</td>")
    timeline = follow(user, text, r'href="([^"]+/case\?[^"]+)')
    assert re.findall('"state done">([^<]+)', timeline) == ["order.placed", "order.paid", "order.shipped", "start"]
    assert f'href="{view}/instances/{key}"' in timeline


def test_all_monitors_are_on_one_page_with_their_figures_and_graphs(user, view, monitor):
    user.post(f"{view}/new-monitor", {"name": "Payments", "type_patterns": "order.paid"})
    text = wait_for_text(user, f"{view}/monitors", "1 stuck</text>")
    sections = dict(re.findall(r'<section id="monitor-(\w+)"(.*?)</section>', text, re.DOTALL))
    expected = {"Cases": "32", "Open": "1", "Stuck": "1 stuck in Orders", "Median duration": "2 min", "Systems": "2"}
    assert figures_in(sections["orders"]) == expected
    assert figures_in(sections["payments"])["Open (estimated)"] == "0"
    assert "guesses that cases end after “order.paid”" in sections["payments"]
    assert (sections["orders"].count('class="path return"'), "order.paid in bank" in sections["payments"]) == (1, True)
    assert keys_in(follow(user, text, r'held"[^>]* href="([^"]+)')) == ["key-stuck & #1"]


def test_rare_paths_can_be_hidden_and_stay_in_the_table(user, monitor):
    whole, main = text_of(user, monitor), text_of(user, f"{monitor}?hide=5")
    assert ("not drawn" in whole, "1 rare path is not drawn" in main) == (False, True)
    assert 'order.placed<span class="to">order.shipped' in main
    assert 'shop<span class="to">bank</span><span class="to">shop</span></th><td class="num">30' in main


def test_cases_are_found_by_variant_activity_and_return(user, monitor):
    variants = text_of(user, f"{monitor}/variants")
    assert "94 %" in variants
    assert len(keys_in(follow(user, variants, r'href="([^"]+)">30 cases'))) == 30
    assert keys_in(text_of(user, f"{monitor}/cases?last_activity=order.placed")) == ["key-stuck & #1"]
    for query in ("activity=order.paid", "only=has_returns"):
        assert len(keys_in(text_of(user, f"{monitor}/cases?{query}"))) == 30


def test_a_stall_leads_to_its_cases_and_a_viewer_to_its_monitor(user, browser, acorn, view, monitor):
    attention = wait_for_text(user, f"{view}/attention", f'href="{monitor}"')
    for text in (attention, text_of(user, f"{view}/overview")):
        cases = follow(user, text, r'href="([^"]+/cases\?stall=[^"]+)')
        assert keys_in(cases) == ["key-stuck & #1"]
    assert "This case is stuck" in follow(user, cases, r'href="([^"]+/case\?[^"]+)')
    assert f'href="{monitor}">Show 1' in text_of(browser(make_person(acorn, role=Role.VIEWER)), f"{view}/attention")


def test_a_change_keeps_the_patterns_and_a_deletion_the_events(user, view, monitor):
    form = user.get(f"{monitor}/change").context["form"]
    shown = {name: form[name].value() for name in form.fields if form[name].value()}
    assert shown == {"name": "Orders", "id": "orders", "event_types": ["order.*"], "event_key": "subject", **ORDERS}
    assert user.post(f"{monitor}/change", shown | {"name": "Sales"})["Location"] == monitor
    assert "<h1>Sales</h1>" in text_of(user, monitor)
    assert "32 cases" in text_of(user, f"{monitor}/delete")
    user.post(f"{monitor}/delete")
    assert (user.get(monitor).status_code, "key-unpaid" in text_of(user, f"{view}/events")) == (404, True)


@pytest.mark.parametrize(
    ("fields", "sentence"),
    [
        ({"name": " ", "type_patterns": "*"}, "Enter a name"),
        ({"name": "More", "type_patterns": ","}, "Choose the events or the processes"),
        ({"name": "orders", "type_patterns": "*"}, "exists"),
    ],
)
def test_a_mistake_in_the_form_is_explained(user, view, monitor, fields, sentence):
    response = user.post(f"{view}/new-monitor", fields)
    assert (response.status_code, sentence in response.text) == (422, True)


def test_only_the_lists_that_take_patterns_offer_a_part_of_what_was_seen():
    seen = [(str(number), "") for number in range(100)]
    lists = ("event_types", "event_sources", "processes", "end_activities")
    form = MonitorForm(None, {}, dict.fromkeys(lists, seen))
    assert [len(form.fields[name].choices) for name in lists] == [40, 40, 100, 100]


def test_a_model_is_uploaded_compared_and_removed(user, monitor):
    assert "has no model" in text_of(user, user.post(f"{monitor}/model/delete")["Location"])
    # The last file is too large for memory, and must not be written to the disk.
    for content, sentence in ((b"no XML", "XML"), (b" " * 2**21, "at most 1 MiB"), (b" " * 2**24, "at most 1 MiB")):
        response = upload(user, monitor, content)
        assert (response.status_code, sentence in response.text) == (422, True)
    assert not response.wsgi_request.FILES
    assert user.get(response.wsgi_request.path)["Location"] == f"{monitor}/comparison"
    text = wait_for_text(user, upload(user, monitor, ORDER_MODEL.ljust(2**20))["Location"], "Deviations")
    assert (figures_in(text)["Cases that fit"], "mine.bpmn" in text) == ("97 %", True)
    assert keys_in(follow(user, text, r'href="([^"]+\?variant=[^"]+)')) == ["key-unpaid"]


def test_received_events_are_filtered_and_show_their_data(user, view):
    text = unescape(text_of(user, f"{view}/events?source=bank&subject=key-7"))
    assert re.findall('"row" class="mono">([^<]+)', text) == ["order.paid"]
    assert '{"iban": "DE-secret", "paid_at": "soon"}' in text


def test_a_viewer_sees_no_business_key_and_no_data_and_changes_nothing(browser, api, acorn, view, monitor):
    person = make_person(acorn, role=Role.VIEWER)
    viewer = browser(person)
    for url in (f"{view}/monitors", f"{view}/events?subject=none", *(monitor + it for it in MONITOR_PAGES)):
        assert not re.search(
            r"key-(\d|unpaid)|DE-secret|orders/(cases|change|model)|new-monitor", text_of(viewer, url)
        ), url
    assert '"mono">order.paid' in text_of(viewer, f"{view}/events?subject=none")
    assert {viewer.get(f"{monitor}/{it}").status_code for it in ("cases", "case?key=key-1", "change")} == {403}
    assert {viewer.post(f"{monitor}/{it}").status_code for it in ("delete", "model", "model/delete")} == {403}
    urls = (f"{view}/events", f"{monitor}/cases", f"{monitor}/steps?key=key-1")
    assert {api(person).get(f"/api/v1{url}").status_code for url in urls} == {403}


def test_text_from_events_is_escaped(user, view, view_engine):
    view_engine.send_events(MARKUP, f"{MARKUP}:{MARKUP}", data={MARKUP: MARKUP})
    monitor = f"monitors/{view_engine.add_monitor(name=MARKUP, event_types=['<*'])['monitor_id']}"
    parts = (*MONITOR_PAGES, "/cases", f"/case?key={MARKUP}", "/change", "/delete")
    for path in ("events", "monitors", "new-monitor", *(monitor + it for it in parts)):
        text = text_of(user, f"{view}/{path}")
        assert (MARKUP in text, MARKUP in unescape(text)) == (False, True), path


def test_the_audit_trail_knows_only_the_actions(api, alice, view):
    client, monitors = api(alice), f"/api/v1{view}/monitors"
    created = client.post(monitors, {"name": "Secret", "event_types": ["order.*"]}, format="json")
    changed = client.put(f"{monitors}/secret", {"name": "Hidden", "event_sources": ["bank"]}, format="json")
    assert (created.status_code, changed.json()["name"], changed.json()["event_types"]) == (201, "Hidden", [])
    stored = client.put(f"{monitors}/secret/model", ORDER_MODEL_BODY, format="json")
    assert stored.json()["model"]["name"] == "Paid orders"
    deletions = ("secret/model", "secret", "secret", "a%3Fb")
    assert [client.delete(f"{monitors}/{it}").status_code for it in deletions] == [204, 204, 404, 404]
    set_role("flowplane_system")
    assert list(AuditEvent.objects.filter(action__contains="monitor").values_list("changes", flat=True)) == [{}] * 5


def test_an_earlier_release_is_explained(user, api, alice, orders, view):
    Cluster.objects.filter(pk=orders.row.pk).update(release="1.5.0")
    for path in ("monitors", "events"):
        assert "Upgrade the cluster to 1.6.0" in text_of(user, f"{view}/{path}")
        assert "Upgrade the cluster to 1.6.0" in api(alice).get(f"/api/v1{view}/{path}").json()["detail"]
