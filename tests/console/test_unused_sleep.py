"""The settings, the pages and the bill of a cluster that sleeps when it is unused."""

from datetime import timedelta

import pytest
from django.template.loader import render_to_string

from billing.enums import Meter
from billing.models import UsageSpan
from billing.pricing.periods import Period
from billing.selectors.statements import compute_statements
from billing.services.usage.periods import close_period
from provisioning import selectors, services
from provisioning.models import Cluster, Region, SleptTime
from provisioning.services.observed_sleep import bill_missed_use
from tenants.db_time import database_now
from tenants.roles import Role
from tests.billing.rows import make_price_book
from tests.conftest import read_preview_id
from tests.console.pages import page, text_of
from tests.factories import make_person
from tests.provisioning.conftest import use_system_role
from tests.provisioning.rows import make_healthy

NEW = {"name": "new", "stage": "dev", "plan_type": "small", "channel": "stable"}


@pytest.fixture
def program(bearer, alice):
    return bearer(alice, "clusters:read", "clusters:write")


@pytest.fixture
def sleeper(orders):
    make_healthy(orders.row)
    use_system_role()
    Cluster.objects.update(sleeps_when_unused=True, is_asleep=True, endpoint_grpc="127.0.0.1:1")
    return orders.row


def save_setting(session, cluster, **fields):
    generation = Cluster.objects.get(pk=cluster.row.pk).spec_generation
    return session.post(page("cluster_sleep_when_unused", cluster.row.pk), {"generation": generation, **fields})


def test_a_program_turns_sleep_on_and_nothing_else_does(program, orders):
    url = f"/api/v1/clusters/{orders.row.pk}"
    assert program.get(url).json()["sleeps_when_unused"] is False

    program.patch(url, {"sleeps_when_unused": True}, format="json")

    assert program.get(url).json()["sleeps_when_unused"] is True


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"stage": "prod"}, "A person must confirm"),
        ({"is_protected": True}, "A person must confirm"),
        ({"plan_type": "resilient"}, "Only a cluster with one node"),
    ],
)
def test_a_creation_that_cannot_sleep_is_refused(program, orders, fields, message):
    response = program.post("/api/v1/clusters", NEW | fields | {"sleeps_when_unused": True}, format="json")

    assert message in response.content.decode()


def test_a_cluster_that_becomes_production_needs_a_confirmation(browser, alice, orders):
    session, settings_page = browser(alice), page("cluster_settings", orders.row.pk)
    save_setting(session, orders, sleeps_when_unused="on")
    services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, stage="prod")
    assert "A person must confirm that it may sleep" in text_of(session, settings_page)

    save_setting(session, orders, sleeps_when_unused="on", is_sleep_confirmed="on")

    assert "sleeps after 15 minutes" in text_of(session, settings_page)


@pytest.mark.parametrize(("stage", "sleeps"), [("dev", True), ("test", False)])
def test_the_console_proposes_sleep_for_development(browser, alice, orders, stage, sleeps):
    session = browser(alice)
    proposed = session.get(page("cluster_new")).context["form"]["sleeps_when_unused"].value()
    form = NEW | {"stage": stage, "release": f"stable/{orders.row.release_id}", "sleeps_when_unused": proposed}

    preview = session.post(page("cluster_preview"), form).content.decode()

    assert ("The cluster sleeps when it is unused" in preview) == sleeps


@pytest.mark.parametrize("lacks_waker", [True, False])
def test_the_console_promises_a_saving_only_in_a_region_with_a_waker(browser, alice, orders, lacks_waker):
    use_system_role()
    Region.objects.update(lacks_waker=lacks_waker)
    session = browser(alice)
    form = NEW | {"release": f"stable/{orders.row.release_id}", "sleeps_when_unused": True}

    texts = [text_of(session, page(name, orders.row.pk)) for name in ("cluster_settings", "cluster_sleep_when_unused")]
    texts.append(session.post(page("cluster_preview"), form).text)

    assert {("billed as usual" in it, "its storage" in it) for it in texts} == {(lacks_waker, not lacks_waker)}


def test_a_program_and_the_overview_learn_that_the_region_has_no_waker(program, alice, orders):
    use_system_role()
    Region.objects.update(lacks_waker=True)
    url = f"/api/v1/clusters/{orders.row.pk}"
    preview = program.patch(f"{url}?dry_run=true", {"sleeps_when_unused": True}, format="json").json()

    program.patch(url, {"sleeps_when_unused": True}, format="json")

    assert preview["warnings"] == [program.get(url).json()["sleep_warning"]]
    context = {"cluster": selectors.cluster(alice.actor, orders.row.pk), "sleep": {"sleep": "ready"}}
    assert "billed as usual" in render_to_string("console/sleep/why_awake.html", context)


@pytest.mark.parametrize("change", [{"stage": "prod"}, {"is_protected": True}, {"sleeps_when_unused": False}])
def test_a_preview_says_what_the_end_of_sleep_costs(program, sleeper, change):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)])

    preview = program.patch(f"/api/v1/clusters/{sleeper.pk}?dry_run=true", change, format="json").json()

    assert (preview["cost"]["monthly_before"], preview["cost"]["monthly_after"]) == (0, 730 * 7)
    assert "ends the cluster’s sleep" in preview["warnings"][0]
    assert "€51.10" in preview["warnings"][0]


@pytest.mark.parametrize(("lacks_waker", "amounts"), [(False, (730 * 7, 0)), (True, None)])
def test_a_preview_says_what_sleep_would_cost(program, orders, lacks_waker, amounts):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)])
    make_healthy(orders.row)
    use_system_role()
    Region.objects.update(lacks_waker=lacks_waker)
    url = f"/api/v1/clusters/{orders.row.pk}?dry_run=true"

    cost = program.patch(url, {"sleeps_when_unused": True}, format="json").json()["cost"]

    assert (cost and (cost["monthly_after"], cost["monthly_asleep"])) == amounts


@pytest.mark.parametrize("state", [{}, {"sleeps_when_unused": True}, {"stage": "prod"}, {"lifecycle": "suspended"}])
def test_the_form_shows_a_month_awake_and_asleep(browser, alice, orders, state):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1), (Meter.STORAGE, "", 0, 10, 730)])
    use_system_role()
    Cluster.objects.update(**state)

    text = text_of(browser(alice), page("cluster_sleep_when_unused", orders.row.pk))

    assert "<dt>A month awake</dt><dd>€51.20</dd>" in text
    assert "<dt>A month asleep</dt><dd>€0.10</dd>" in text


@pytest.mark.parametrize(("size", "lacks_waker"), [("resilient", False), ("small", True)])
def test_the_form_has_no_price_for_a_sleep_that_cannot_happen(browser, alice, orders, size, lacks_waker):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)])
    use_system_role()
    Cluster.objects.update(size=size)
    Region.objects.update(lacks_waker=lacks_waker)

    text = text_of(browser(alice), page("cluster_sleep_when_unused", orders.row.pk))

    assert "A month asleep" not in text


@pytest.mark.parametrize("sleeps", [True, False])
def test_the_preview_of_a_creation_has_a_month_asleep_only_for_a_sleeper(browser, alice, orders, sleeps):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)])
    form = NEW | {"release": f"stable/{orders.row.release_id}", "sleeps_when_unused": sleeps}

    preview = browser(alice).post(page("cluster_preview"), form).text

    assert ("A month asleep" in preview) == sleeps


@pytest.mark.parametrize(("size", "ends_sleep"), [("resilient", True), ("small-plus", False)])
def test_a_resize_ends_sleep_only_with_more_nodes(alice, sleeper, size, ends_sleep):
    preview = services.preview(services.resize_cluster, actor=alice.actor, cluster_id=sleeper.pk, size=size)

    assert ("ends the cluster’s sleep" in " ".join(preview.warnings)) == ends_sleep


@pytest.mark.parametrize(("backend", "warnings"), [("kubernetes", 1), ("local", 0)])
def test_staying_awake_for_webhooks_ends_sleep_only_on_kubernetes(program, sleeper, backend, warnings):
    Region.objects.update(backend=backend)
    Cluster.objects.update(sleeps_with_webhooks=True)
    url = f"/api/v1/clusters/{sleeper.pk}?dry_run=true"

    preview = program.patch(url, {"sleeps_with_webhooks": False}, format="json").json()

    assert len(preview["warnings"]) == warnings


def test_a_program_that_asks_for_sleep_again_learns_of_the_pending_confirmation(program, sleeper):
    url = f"/api/v1/clusters/{sleeper.pk}"
    program.patch(url, {"stage": "prod"}, format="json")

    preview = program.patch(f"{url}?dry_run=true", {"sleeps_when_unused": True}, format="json").json()

    assert preview["warnings"] == [program.get(url).json()["sleep_warning"]]
    assert "A person must confirm" in preview["warnings"][0]


@pytest.mark.parametrize(
    ("name", "fields"), [("cluster_settings", {"name": "orders", "stage": "prod"}), ("cluster_sleep_when_unused", {})]
)
def test_a_form_shows_the_cost_before_it_ends_sleep(browser, alice, sleeper, name, fields):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)])
    session = browser(alice)
    form = fields | {"generation": Cluster.objects.get().spec_generation}
    question = session.post(page(name, sleeper.pk), form).text
    assert "€51.10" in question
    assert "Save and end sleep" in question
    assert Cluster.objects.get().saves_by_sleep

    session.post(page(name, sleeper.pk), form | {"preview_id": read_preview_id(question)})

    assert not Cluster.objects.get().saves_by_sleep


def test_a_task_worker_gets_a_link_to_a_sleepers_tasks(browser, acorn, sleeper):
    session = browser(make_person(acorn, role=Role.TASK_WORKER))

    shown = session.get(page("view_tasks_waiting", sleeper.pk)).text

    assert f'href="{page("view_tasks", sleeper.pk)}">Wake it and show tasks' in shown


def test_a_sleepers_node_is_shown_as_asleep(browser, alice, sleeper):
    assert '<span class="state">Asleep</span>' in browser(alice).get(page("cluster_nodes", sleeper.pk)).text


def test_the_overview_explains_a_sleep_once(browser, alice, sleeper):
    session = browser(alice)

    parts = [session.get(page(name, sleeper.pk)).text for name in ("view_overview", "view_capacity")]

    assert "".join(parts).lower().count("asleep") == 1


def test_a_sleepers_monthly_price_says_when_it_applies(browser, alice, sleeper):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 100, 1)])
    Cluster.objects.update(asleep_since=database_now())

    assert "€730.00 a month if awake" in text_of(browser(alice), f"{page('cluster_costs')}?of={sleeper.pk}")


def test_the_usage_page_shows_what_sleep_has_saved(browser, alice, orders):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 100, 1)])
    present = Period.at(database_now())
    use_system_role()
    cluster = Cluster.objects.filter(pk=orders.row.pk)
    cluster.update(asleep_since=present.since - timedelta(hours=10))
    url = f"{page('usage')}?month={present.previous}"
    assert "€10.00" in text_of(browser(alice), url)

    cluster.update(asleep_since=None)

    assert SleptTime.objects.get(month=present.previous.month).seconds == 36_000
    assert "€10.00" in text_of(browser(alice), url)


@pytest.mark.parametrize("has_woken", [False, True])
def test_a_saving_has_the_prices_of_its_own_time(browser, alice, orders, has_woken):
    month = Period.at(database_now()).previous
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 7, 1)], valid_from=month.until - timedelta(hours=4))
    use_system_role()
    Cluster.objects.update(created_at=month.until - timedelta(hours=3), asleep_since=month.until - timedelta(hours=2))
    if has_woken:
        Cluster.objects.update(asleep_since=None)

    assert "€0.14" in text_of(browser(alice), f"{page('usage')}?month={month}")


@pytest.mark.parametrize(
    ("is_closed", "in_its_month", "late"), [(False, 400, []), (True, 0, [(Meter.RUNNING_TIME, 4 * 3600, 400)])]
)
def test_a_missed_use_is_billed_once_and_changes_no_closed_month(acorn, orders, is_closed, in_its_month, late):
    make_price_book(prices=[(Meter.RUNNING_TIME, "", 0, 100, 1)])
    present = Period.at(database_now())
    use_system_role()
    cluster = Cluster.objects.filter(pk=orders.row.pk)
    cluster.update(asleep_since=present.since - timedelta(hours=10), was_healthy=True)
    UsageSpan.objects.filter(resource=orders.row.pk, meter=Meter.RUNNING_TIME).delete()
    if is_closed:
        close_period(period=present.previous)
    cluster.update(asleep_since=None)

    for _ in range(2):
        bill_missed_use(orders.row, since=present.since - timedelta(hours=4))

    earlier = compute_statements([acorn.pk], present.previous, now=present.until)[acorn.pk]
    charges = compute_statements([acorn.pk], present, now=present.until)[acorn.pk].charges
    assert earlier.net == in_its_month
    assert [(it.meter, it.quantity, it.amount) for it in charges if it.reason.startswith("Running time of")] == late
    assert SleptTime.objects.get(month=present.previous.month).seconds == 6 * 3600
