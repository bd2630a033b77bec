"""The view says whether its node may stop it, and when it must run again."""

import pytest
from flowplane_engine.protocol.duties import Duty, Obstacle
from flowplane_engine.protocol.messages import ViewSettings
from flowplane_engine.view.duties import PARTS, find_duty
from tests.languages.bpmn.build import end, process, start, user_task
from tests.node.process import ONE_TASK
from tests.view.connectors.agents import agent
from tests.view.connectors.parts import rest_task
from tests.view.connectors.scenario import ConnectorScenario
from tests.view.scenario import ViewScenario

URL = "https://127.0.0.1:1/hook"
HOUR_MS = 3_600_000


@pytest.fixture
def shop(tmp_path):
    return ViewScenario(ONE_TASK, settings=ViewSettings(str(tmp_path), networks=("127.0.0.1/32",)))


def duty_of(scenario):
    scenario.ask("overview")
    return find_duty(scenario.view)


def test_every_part_that_runs_in_the_background_is_asked(shop):
    running = {name for name, part in vars(shop.view).items() if hasattr(part, "run")}

    # A scan belongs to a request, which the node counts.
    assert running - PARTS.keys() == {"scans"}


def test_only_running_instances_need_later_checks(shop):
    assert duty_of(shop) == Duty()

    shop.start()

    assert duty_of(shop) == Duty(has_waits=True)


def test_an_export_with_unsent_records_is_an_obstacle(shop):
    shop.ask("exports", method="POST", body={"kind": "events", "destination": {"url": URL}})
    shop.start()

    assert duty_of(shop).obstacle is Obstacle.EXPORT


def test_a_source_is_an_obstacle(shop):
    source = {"kind": "events", "kafka": {"bootstrap_servers": "127.0.0.1:1"}, "topics": "orders"}
    shop.ask("sources", method="POST", body=source)

    assert duty_of(shop).obstacle is Obstacle.SOURCE


def test_an_undelivered_message_is_an_obstacle(shop):
    alerts = shop.view.alerts
    webhook = alerts.webhooks[shop.ask("webhooks", method="POST", body={"url": URL})["id"]]
    assert duty_of(shop) == Duty()

    alerts.deliveries.add_test(webhook, shop.now)

    assert duty_of(shop).obstacle is Obstacle.ALERT


@pytest.mark.parametrize("is_dry_run", [True, False])
def test_a_batch_operation_is_an_obstacle(shop, is_dry_run):
    body = {"action": {"type": "cancel"}, "instances": [shop.start()], "dry_run": is_dry_run}
    shop.ask("repairs", method="POST", body=body)

    assert duty_of(shop).obstacle is Obstacle.REPAIR


def test_an_erasure_is_an_obstacle(shop):
    key = shop.start()
    shop.complete("pay")
    shop.ask("erasures", method="POST", body={"instances": [key]})

    assert duty_of(shop).obstacle is Obstacle.ERASURE


def test_a_connectors_job_is_an_obstacle(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.deploy(start(), rest_task(URL))
    scenario.start()

    assert duty_of(scenario).obstacle is Obstacle.CONNECTOR


def test_an_agents_job_is_an_obstacle_only_while_the_cluster_runs_agents(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.deploy(start(), agent(URL))
    scenario.start()
    assert duty_of(scenario).obstacle is Obstacle.CONNECTOR

    scenario.ask("connectors", method="PATCH", body={"is_enabled": True, "runs_agents": False})

    assert duty_of(scenario).obstacle is None


def test_a_webhook_is_a_sender(tmp_path):
    scenario = ConnectorScenario(tmp_path)
    scenario.listen()

    assert duty_of(scenario) == Duty(has_senders=True)


def test_a_sender_key_is_a_sender(shop):
    shop.ask("sender-keys", method="POST", body={"name": "shop"})

    assert duty_of(shop) == Duty(has_senders=True)


@pytest.mark.parametrize("date", ["dueDate", "followUpDate"])
def test_a_tasks_date_is_a_duty_until_it_has_passed(date):
    task = user_task("approve", native=True, schedule={date: '=now() + duration("PT1H")'})
    office = ViewScenario(process(start(), task, end()))
    office.start()
    assert duty_of(office).due_at == office.now + HOUR_MS

    office.wait(2 * 3600)

    assert duty_of(office).due_at is None


def test_a_target_time_is_a_duty_at_its_warning_and_at_its_end(shop):
    shop.ask("processes/process/performance-settings", method="PUT", body={"target_ms": 10 * HOUR_MS})
    shop.start()
    assert duty_of(shop).due_at == shop.now + 8 * HOUR_MS

    shop.wait(9 * 3600)

    assert duty_of(shop).due_at == shop.now + HOUR_MS


def test_an_undelivered_message_does_not_hide_a_batch_operation(shop):
    alerts = shop.view.alerts
    alerts.deliveries.add_test(alerts.webhooks[shop.ask("webhooks", method="POST", body={"url": URL})["id"]], shop.now)

    shop.ask("repairs", method="POST", body={"action": {"type": "cancel"}, "instances": [shop.start()]})

    assert duty_of(shop).obstacle is Obstacle.REPAIR
