"""Models that show their instances' business ids to workers, and the commands that concern those ids."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

READ = {"id": "=camunda.processInstance.businessId", "key": "=camunda.processInstance.key"}
ORDER = b.process(b.start(), b.service_task("work", inputs=READ))
OTHER = b.process(b.start(), b.service_task("work", inputs=READ), process_id="other")
CHILD = b.process(b.start(), b.service_task("inner", inputs=READ), process_id="child")
BY_MESSAGE = b.process(b.start(event=b.message("order")), b.service_task("work", inputs=READ))
PAID = b.message("paid", '="shop"')
WAITING = b.process(b.start(), b.catch("wait", PAID), b.service_task("work", inputs=READ))


def make_unique(scenario, is_on=True):
    scenario.do(scenario.engine.change_settings, {"unique_business_ids": is_on})
    return scenario


def publish(scenario, name, business_id, key="", ttl=0):
    scenario.do(scenario.engine.publish_message, name, key, ttl_ms=ttl * 1000, business_id=business_id)


def assign(scenario, key, business_id):
    scenario.do(scenario.engine.assign_business_id, key, business_id)


def migrate(scenario, key, process_id):
    scenario.do(scenario.engine.migrate_instance, key, scenario.engine.state.latest[process_id].key, {"work": "work"})


def calling(business_id=None, *before):
    return Scenario(CHILD, b.process(b.start(), *before, b.call("call", "child", business_id=business_id)))


def refusal(command, *arguments, **options):
    with pytest.raises(CommandRejected) as rejection:
        command(*arguments, **options)
    return rejection.value.code
