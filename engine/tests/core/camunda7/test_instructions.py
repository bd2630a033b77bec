"""Whatever a client's instructions are, they leave a state that replays, or change nothing."""

from random import Random

import pytest
from flowplane_engine.core.commands.instructions.request import Instruction, Instructions, InstructionType
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.camunda7.activity_types import name_element
from tests.core.camunda7.build import Camunda7, external, flow, line, node
from tests.node.camunda7.instructing import playground


def draw_instruction(random, instance):
    process = instance.element.process
    kind = random.choice([*InstructionType, InstructionType.START_BEFORE])
    names = [name_element(it) for it in process.elements if it]
    active = random.choice(list(instance.walk()))
    if kind is InstructionType.CANCEL:
        names = [name_element(active.element)]
    elif kind is InstructionType.START_TRANSITION:
        names = list(process.flows)
    return Instruction(kind, random.choice(names), str(active.key) if random.random() < 0.15 else "")


@pytest.mark.parametrize("seed", range(5))
def test_random_instructions_lose_no_token_and_a_refusal_changes_nothing(seed):
    random = Random(seed)
    scenario = Camunda7(playground("process"), checks_each_command=False)
    state = scenario.engine.state
    key = 0
    for _ in range(40):
        if key not in state.instances:
            key = scenario.start({"log": ""})
        items = [draw_instruction(random, state.instances[key]) for _ in range(random.randint(1, 4))]
        before = len(scenario.log), scenario.active()
        try:
            scenario.do(scenario.engine.follow_instructions, key, Instructions(items, random.random() < 0.3))
        except CommandRejected:
            assert (len(scenario.log), scenario.active()) == before
        if state.user_tasks:
            scenario.do(scenario.engine.complete_user_task, random.choice(sorted(state.user_tasks)), b"{}")
        scenario.check_reasons()
        assert scenario.problems() == []
    scenario.check()


def test_a_refused_start_is_not_metered():
    scenario = Camunda7(line(external("ship")))
    items = [Instruction(InstructionType.START_BEFORE, it) for it in ("ship", "unknown")]

    with pytest.raises(CommandRejected, match="Instruction 2"):
        scenario.do(
            scenario.engine.start_by_instructions,
            "process",
            0,
            Instructions(items),
            b"{}",
            business_id="",
            traceparent="",
        )

    assert scenario.jobs() == []
    assert scenario.engine.state.started_by_hour == {}


def test_many_endless_tokens_do_not_hold_up_the_partition():
    scenario = Camunda7(line(external("ship"), beside=node("task", "spin") + flow("spin", "spin")))
    instructions = Instructions([Instruction(InstructionType.START_BEFORE, "spin")] * 100)

    with pytest.raises(CommandRejected, match="Send fewer"):
        scenario.do(scenario.engine.follow_instructions, scenario.start(), instructions)

    assert scenario.active() == ["ship"]
