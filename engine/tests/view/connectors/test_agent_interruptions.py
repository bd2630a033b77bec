"""Events that come while an agent asks its chat model, and tools that an operator removes."""

import pytest
from flowplane_engine.core.commands.modification import Modification
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE as TASK
from tests.languages.bpmn import build as b
from tests.view.connectors.agents import AGENT, ASK_CLERK, FIND_ORDER, AgentScenario, ChatServer, agent, answer, call

DONE = answer("Refunded.")
FIND, ASK, WORK = call("find_order", {"number": "7"}), call("ask_clerk", {"amount": 40}), call("work", {})
HEARD = b.start("heard", b.signal("news"), interrupting=False)
NEWS = b.event_subprocess("news", HEARD)
EVENT = "user", "An event has occurred in the process."
CANCELLED = "tool", "The tool was cancelled before it had a result."


@pytest.fixture
def chat():
    with ChatServer() as server:
        yield server


@pytest.fixture
def scenario(tmp_path):
    return AgentScenario(tmp_path)


def start(scenario, model):
    scenario.deploy(b.start(), model, b.user_task("after", native=True), b.end())
    scenario.key = scenario.start({"question": "Refund order 7."})


def take_turn(scenario, meanwhile):
    """Do one job, with something that happens before its report. Return whether there was a job."""
    for job in scenario.take(AGENT):
        report = scenario.think(job)
        meanwhile()
        # As the worker does, this gives up on a job that has been replaced.
        if job.key in scenario.engine.state.waits:
            scenario.report(job, report)
        return True
    return False


def remove(scenario, element_id):
    scenario.do(scenario.engine.modify_instance, scenario.key, Modification(terminations=[element_id]))


@pytest.mark.parametrize("response", [DONE, answer(FIND), answer(call("unknown", {})), (503, {}, b"")])
def test_an_event_during_each_call_causes_no_call_beyond_the_limits(scenario, chat, response):
    start(scenario, agent(chat.script(*[response] * 9), FIND_ORDER, NEWS, inputs={"data.limits.maxModelCalls": "=3"}))

    for _ in range(8):
        if not take_turn(scenario, lambda: scenario.signal("news")):
            scenario.signal("news")

    assert len(chat.requests) == 3
    assert len(scenario.messages) == 1


def test_an_event_during_a_call_loses_neither_the_answer_nor_itself(scenario, chat):
    start(scenario, agent(chat.script(answer(ASK), answer("Almost."), DONE), ASK_CLERK, NEWS))
    take_turn(scenario, lambda: scenario.signal("news"))
    scenario.run_agents()
    scenario.complete(TASK, {"approved": True})

    take_turn(scenario, lambda: scenario.signal("news"))
    scenario.run_agents()

    assert chat.last_messages[3:] == [("tool", "true"), EVENT, ("assistant", "Almost."), EVENT]
    assert scenario.result == {"responseText": "Refunded."}


def test_a_result_that_comes_while_the_agent_decides_to_wait_is_not_missed(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK, WORK), DONE), ASK_CLERK, b.service_task("work")))
    scenario.complete("work")
    take_turn(scenario, lambda: scenario.complete(TASK, {"approved": True}))
    scenario.run_agents()
    assert scenario.result == {"responseText": "Refunded."}


def test_a_tool_that_ends_before_its_cancellation_is_reported_and_cancels_nothing(scenario, chat):
    url = chat.script(answer(WORK), answer(ASK), DONE)
    inputs = {"data.events.behavior": "INTERRUPT_TOOL_CALLS"}
    scenario.begin(agent(url, ASK_CLERK, b.service_task("work"), NEWS, inputs=inputs))
    scenario.signal("news")

    take_turn(scenario, lambda: scenario.complete("work", {"toolCallResult": "Paid."}))
    scenario.run_agents()
    scenario.finish_tool(TASK, approved=True)

    assert chat.last_messages[-2:] == [("tool", "true"), ("user", "The tool work has finished after all. Paid.")]


def test_an_event_still_replaces_the_job_of_another_worker(scenario, chat):
    start(scenario, agent(chat.script(DONE), ASK_CLERK, NEWS))
    (job,) = scenario.do(scenario.engine.activate_jobs, AGENT, 1, 60_000, "own")
    scenario.signal("news")
    assert job.key not in scenario.engine.state.waits


def test_the_chat_model_is_told_of_a_removed_tool_when_the_others_have_ended(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK, WORK), DONE), ASK_CLERK, b.service_task("work")))
    remove(scenario, "work")
    scenario.run_agents()
    assert len(chat.requests) == 1

    scenario.finish_tool(TASK, approved=True)

    assert chat.last_messages[3:] == [("tool", "true"), CANCELLED]
    assert scenario.result == {"responseText": "Refunded."}


@pytest.mark.parametrize("job", ["none", "ready", "taken"])
def test_removing_the_last_tool_beside_a_running_event_lets_the_agent_go_on(scenario, chat, job):
    news = b.event_subprocess("news", HEARD, b.service_task("note"))
    scenario.begin(agent(chat.script(answer(ASK, WORK), DONE), ASK_CLERK, b.service_task("work"), news))
    scenario.signal("news")
    scenario.complete(TASK, {"approved": True})

    if job == "none":
        scenario.run_agents()
    if job == "taken":
        take_turn(scenario, lambda: remove(scenario, "work"))
    else:
        remove(scenario, "work")
    scenario.run_agents()

    assert chat.last_messages[3:] == [("tool", "true"), CANCELLED]


def test_a_client_that_cancels_all_tools_lets_the_agent_go_on(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK), DONE)))
    scenario.do(scenario.engine.activate_ad_hoc_elements, scenario.key, [], cancels_remaining=True)
    scenario.run_agents()
    assert chat.last_messages[-1] == CANCELLED
