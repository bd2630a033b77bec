"""An instance with an AI agent is replayed like any other, with the chat model's recorded answers."""

import pytest
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE as TASK
from tests.languages.bpmn import build as b
from tests.view.connectors.agents import AGENT, AgentScenario, ChatServer, agent, answer, call
from tests.view.playing.scenario import PlayScenario

FIND, ASK = call("find_order", {"number": "7"}), call("ask_clerk", {"amount": 40})
DONE = answer("Refunded.")
CONVERSATIONS = {
    "no tool": [DONE],
    "one tool after another": [answer(FIND), answer(ASK), DONE],
    "two tools at once": [answer(FIND, ASK), DONE],
    "one tool twice": [answer(FIND, call("find_order", {"number": "8"}, "second")), answer(FIND), DONE],
    "an unknown tool": [answer(call("nothing", {})), answer(FIND), DONE],
    "a failed call": [(503, {}, b""), answer(FIND), DONE],
    "a long answer": [answer(FIND), answer("Refunded. " * 2000)],
}


class AgentPlayScenario(AgentScenario, PlayScenario):
    def think(self, job):
        self.wait(1)
        return super().think(job)

    def record(self, *path):
        self.deploy(b.start(), *path)
        self.key = self.start({"question": "Refund order 7."})
        while self.key in self.engine.state.instances:
            self.run_agents()
            self.wait(60)
            if TASK in self.jobs():
                self.complete(TASK, {"approved": True})
            assert not self.incidents()

    def judge(self, *path):
        return self.predict(b.process(b.start(), *path) + b" ")[self.key]


@pytest.fixture(scope="module")
def chat():
    with ChatServer() as server:
        yield server


def check(word):
    condition = b.when(f'=contains(agent.responseText, "{word}")')
    return b.exclusive("check", default="no"), condition, b.end("paid"), ["check", b.flow("no"), b.end("refused")]


@pytest.mark.parametrize("outputs", [{"agent": "=agent"}, {}], ids=["mapped", "unmapped"])
@pytest.mark.parametrize("responses", CONVERSATIONS.values(), ids=CONVERSATIONS)
def test_a_choice_after_an_agent_is_predicted_from_its_recorded_answer(tmp_path, chat, responses, outputs):
    scenario = AgentPlayScenario(tmp_path)
    assistant = agent(chat.script(*responses), outputs=outputs)
    scenario.record(assistant, *check("Refunded"))

    assert scenario.judge(assistant, *check("Refund")).verdict == "same_path"
    other = scenario.judge(assistant, *check("Approved"))
    assert (other.verdict, other.element_id) == ("other_path", "check")


def test_a_tool_that_ends_while_the_chat_model_is_asked_does_not_replace_that_job(tmp_path, chat):
    scenario = AgentPlayScenario(tmp_path)
    assistant = agent(chat.script(answer(FIND, ASK), DONE))
    scenario.deploy(b.start(), assistant, *check("Refunded"))
    scenario.key = scenario.start({"question": "Refund order 7."})
    (first,) = scenario.take(AGENT)
    scenario.report(first, scenario.think(first))
    (second,) = scenario.take(AGENT)
    report = scenario.think(second)
    scenario.complete(TASK, {"approved": True})
    scenario.wait(1)
    scenario.report(second, report)
    scenario.run_agents()

    assert scenario.judge(assistant, *check("Approved")).verdict == "other_path"


@pytest.mark.parametrize("outputs", [{"agent": "=agent"}, {}], ids=["mapped", "unmapped"])
def test_the_results_of_the_tools_are_as_the_agent_has_left_them(tmp_path, chat, outputs):
    scenario = AgentPlayScenario(tmp_path)
    assistant = agent(chat.script(answer(FIND), DONE), outputs=outputs)
    scenario.record(assistant, b.task("next"), b.end())
    checked = b.task("next", outputs={"total": "=assert(1, toolCallResults.content.total = [40])"})

    assert scenario.judge(assistant, checked, b.end()).verdict == "same_path"


def test_another_prompt_or_result_of_a_tool_gets_no_verdict(tmp_path, chat):
    scenario = AgentPlayScenario(tmp_path)
    url = chat.script(answer(FIND), DONE)
    scenario.record(agent(url), b.end())
    model = b.process(b.start(), agent(url), b.end())

    for old, new in ((b"You handle refunds.", b"You refuse refunds."), (b"total: 40", b"total: 41")):
        prediction = scenario.predict(model.replace(old, new))[scenario.key]
        assert (prediction.verdict, prediction.element_id) == ("cannot_tell", "assistant")
        assert "other variables" in prediction.message
