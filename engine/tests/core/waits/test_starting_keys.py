"""A starting message gives a Camunda 7 instance its business key, but only in versions from release 1.9.0 on."""

import pytest
from flowplane_engine.core.limits.host import StaticHost
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from tests.core.scenario import Scenario

MODEL = b"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="shop">
<message id="m1" name="opened"/><message id="m2" name="paid"/><process id="order" isExecutable="true">
  <startEvent id="start"><messageEventDefinition messageRef="m1"/></startEvent>
  <sequenceFlow id="flow" sourceRef="start" targetRef="wait"/><receiveTask id="wait" messageRef="m2"/>
</process></definitions>"""


@pytest.mark.parametrize("data_format", [6, 7])
def test_an_earlier_version_keeps_waiting_for_its_numeric_key(data_format):
    scenario = Scenario()
    for common_format in (data_format, 7):
        scenario.engine.take_over(MemoryLimits(), StaticHost(common_format=common_format))
        scenario.do(scenario.engine.deploy, [("order.bpmn", MODEL)], common_format, choice=DialectChoice.CAMUNDA7)

    scenario.publish("opened", "order-7")

    (wait,) = scenario.engine.state.waits.values()
    assert wait.correlation_key == {6: str(wait.owner.root.key), 7: "order-7"}[data_format]
