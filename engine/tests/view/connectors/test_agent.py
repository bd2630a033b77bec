"""An agent's loop, on the core in this process and with a scripted chat model.

The settings, results and error codes are those of Camunda's pages on the AI Agent subprocess and on tool definitions.
"""

import json

import pytest
from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.languages.bpmn.reading.activities import NATIVE_USER_TASK_TYPE as TASK
from flowplane_engine.view.connectors.agent.conversation import MAX_CONVERSATION_BYTES
from flowplane_engine.view.connectors.agent.tools import MAX_CALLS_PER_ANSWER
from tests.languages.bpmn import build as b
from tests.view.connectors.agents import (
    AGENT,
    ASK_CLERK,
    FIND_ORDER,
    SERVER,
    AgentScenario,
    ChatServer,
    agent,
    answer,
    call,
)
from tests.view.connectors.parts import SECRET

FIND, ASK = call("find_order", {"number": "7"}), call("ask_clerk", {"amount": 40})
DONE = answer("Refunded.")
SYSTEM, QUESTION = ("system", "You handle refunds."), ("user", "Refund order 7.")
FOUND = ("tool", '{"order":"7","total":40}')
CALLS = ("assistant", None)
WITH_KEY = {f"{SERVER}.authentication.apiKey": "{{secrets.KEY}}"}
NEWS = b.event_subprocess(
    "news",
    b.start("heard", b.signal("news"), interrupting=False),
    b.script_task("tell", '="The shop has closed."', "toolCallResult"),
)


@pytest.fixture(scope="module")
def running_server():
    with ChatServer() as server:
        yield server


@pytest.fixture
def chat(running_server):
    running_server.planned.clear()
    running_server.requests.clear()
    return running_server


@pytest.fixture
def scenario(tmp_path):
    scenario = AgentScenario(tmp_path)
    scenario.store_secret("KEY", SECRET)
    return scenario


def test_the_chat_model_gets_the_results_of_all_tools_together_and_in_its_order(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK, FIND), DONE)))
    assert len(chat.requests) == 1

    assert scenario.finish_tool(TASK, approved=True)["amount"] == 40

    assert chat.last_messages == [SYSTEM, QUESTION, CALLS, ("tool", "true"), FOUND]
    assert [it["tool_call_id"] for it in chat.bodies[1]["messages"][3:]] == [ASK["id"], FIND["id"]]
    assert scenario.result == {"responseText": "Refunded."}
    assert "agentContext" not in scenario.variables(scenario.key)


def test_later_steps_read_the_results_of_the_last_tools(scenario, chat):
    """Camunda's example of an orchestrator routes a case by them."""
    scenario.begin(agent(chat.script(answer(call("find_order", {"number": "6"}, "first")), answer(FIND), DONE)))

    found = {"id": FIND["id"], "name": "find_order", "content": {"order": "7", "total": 40}}
    assert scenario.variables(scenario.key)["toolCallResults"] == [found]


def test_the_chat_model_is_told_that_it_gets_no_content_of_a_document(scenario, chat):
    """It would otherwise answer as if it had read the page."""
    fetch = b.script_task(
        "fetch", '={pages: [{"camunda.document.type": "camunda", documentId: "7"}]}', "toolCallResult"
    )

    scenario.begin(agent(chat.script(answer(call("fetch", {}), FIND), DONE), fetch, FIND_ORDER))

    (_, with_document), without = chat.last_messages[-2:]
    assert '"documentId":"7"' in with_document
    assert with_document.endswith("You cannot read its content.")
    assert without == FOUND


def test_a_tool_is_described_by_its_element_and_its_calls_of_from_ai(scenario, chat):
    inputs = {
        "a": '=fromAi(toolCall.kind, "Which", "string", {enum: ["x", "y"]}) + fromAi(toolCall.kind)',
        "b": "=fromAi(value: toolCall.note, options: {required: false})",
    }
    described = b.task("sort", name="Unused", inputs=inputs, content=b.tag("documentation", "Sorts."))
    gateway = b.tag("zeebe:properties", b.tag("zeebe:property", name="io.camunda.agenticai.gateway.type", value="a2a"))
    tools = [described, b.task("follows")], b.task("ring", name="Rings"), b.task("mcp", extensions=gateway), NEWS

    scenario.begin(agent(chat.script(DONE), *tools))

    kind = {"type": "string", "description": "Which", "enum": ["x", "y"]}
    parameters = {"type": "object", "properties": {"kind": kind, "note": {"type": "string"}}, "required": ["kind"]}
    assert [it["function"] for it in chat.bodies[0]["tools"]] == [
        {"name": "sort", "description": "Sorts.", "parameters": parameters},
        {"name": "ring", "description": "Rings", "parameters": {"type": "object", "properties": {}, "required": []}},
    ]


def test_the_requests_have_the_types_of_the_official_client(scenario, chat):
    from openai.types.chat import ChatCompletion  # noqa: PLC0415 - slow
    from openai.types.chat.completion_create_params import CompletionCreateParamsNonStreaming  # noqa: PLC0415
    from pydantic import TypeAdapter  # noqa: PLC0415

    def consume(value):
        """The types check their lists only when those are read."""
        if isinstance(value, dict):
            return {name: consume(it) for name, it in value.items()}
        return [consume(it) for it in value] if hasattr(value, "__iter__") and not isinstance(value, str) else value

    script = answer(FIND, call("no such tool", "{")), answer('{"total": 40}')
    inputs = {
        f"{SERVER}.model.parameters": "={maxCompletionTokens: 50, temperature: 0.5, topP: 1}",
        f"{SERVER}.model.parameters.customParameters": "={seed: 3, stream: true}",
        "data.response.format": '={type: "json", schemaName: "Sum", schema: {type: "object"}}',
    }
    scenario.begin(agent(chat.script(*script), inputs=inputs))

    adapter = TypeAdapter(CompletionCreateParamsNonStreaming)
    # A member that the types do not know would be dropped.
    assert [consume(adapter.validate_python(it)) for it in chat.bodies] == chat.bodies
    for _, _, body in script:
        ChatCompletion.model_validate({"id": "1", "created": 1, "model": "small", "object": "chat.completion", **body})
    first = chat.bodies[0]
    assert [first[it] for it in ("max_completion_tokens", "temperature", "top_p", "seed")] == [50, 0.5, 1, 3]
    assert first["response_format"]["json_schema"] == {"name": "Sum", "schema": {"type": "object"}}
    assert scenario.result == {"responseJson": {"total": 40}}


@pytest.mark.parametrize(
    ("wrong", "told"),
    [
        (call("after", {}), "no tool of this name"),
        (call("follows", {}), "no tool of this name"),
        (call("find_order", '{"number": '), "must be a JSON object"),
        (call("find_order", "[]"), "must be a JSON object"),
        (call("find_order", {"number": None}), "arguments.number is missing"),
        (call("ask_clerk", {"amount": "40"}), "must have the type number"),
        (call("ask_clerk", {"amount": -1}), "at least 0.5"),
        (call("find_order", {"number": "{{ secrets.OTHER }}"}), "placeholder of a secret"),
        (call("find_order", '{"number": "a \\u0073ecrets.KEY"}'), "placeholder of a secret"),
    ],
)
def test_a_wrong_call_activates_nothing_and_is_answered_with_an_error(scenario, chat, wrong, told):
    url = chat.script(*(answer(wrong) for _ in range(4)), DONE)

    scenario.begin(agent(url, [FIND_ORDER, b.task("follows")], ASK_CLERK))

    results = [text for role, text in chat.last_messages if role == "tool"]
    assert [told in it for it in results] == [True] * 4
    assert scenario.result == {"responseText": "Refunded."}
    steps = [it["element_id"] for it in scenario.ask(f"instances/{scenario.key}/timeline")["items"]]
    assert steps == ["start", "assistant", "after"]


def test_a_tool_gets_only_its_declared_arguments_and_an_id_of_its_own(scenario, chat):
    forged = call("work", {"text": "secrets.txt", "admin": True, "_meta": {"id": "other"}}, "same")
    url = chat.script(answer(forged, forged, call("work", {"text": ""}, "")), answer(forged), DONE)
    scenario.begin(agent(url, b.service_task("work", inputs={"text": "=fromAi(toolCall.text)"})))

    given = [scenario.finish_tool("work", toolCallResult=number or None)["toolCall"] for number in range(4)]

    assert given[0] == {"text": "secrets.txt", "_meta": {"id": "same", "name": "work"}}
    assert len({it["_meta"]["id"] for it in given}) == 4
    results = [text for role, text in chat.last_messages if role == "tool"]
    assert results == ["The tool has finished, and has returned no result.", "1", "2", "3"]


def test_one_answer_activates_a_bounded_number_of_tools(scenario, chat):
    scenario.begin(agent(chat.script(answer(*[FIND] * (MAX_CALLS_PER_ANSWER + 1)), DONE)))
    assert chat.last_messages.count(FOUND) == MAX_CALLS_PER_ANSWER
    assert "at most" in chat.last_messages[-1][1]


def test_of_two_answers_to_one_job_only_the_first_activates_its_tools(scenario, chat):
    scenario.deploy(b.start(), agent(chat.script(answer(ASK), answer(ASK))))
    scenario.key = scenario.start({"question": "Refund."})
    (job,) = scenario.take(AGENT)
    first, second = scenario.think(job), scenario.think(job)
    scenario.report(job, first)

    with pytest.raises(CommandRejected):
        scenario.report(job, second)

    assert scenario.jobs() == [TASK]


def test_a_called_process_and_another_agent_are_tools(scenario, chat):
    child = b.process(b.start(), b.script_task("add", "=toolCall.n + 1", "toolCallResult"), process_id="child")
    scenario.do(scenario.engine.deploy, [("child.bpmn", child)])
    called = b.call("count", "child", inputs={"n": '=fromAi(toolCall.n, "", "integer")'})
    inner = agent(
        chat.script(answer(FIND), answer("Found."), base="/inner"),
        FIND_ORDER,
        element_id="helper",
        inputs={"data.userPrompt.prompt": "=fromAi(toolCall.task)"},
        outputs={"toolCallResult": "=agent.responseText"},
    )
    url = chat.script(answer(call("helper", {"task": "Find 7."}), call("count", {"n": 2})), DONE)

    scenario.begin(agent(url, called, inner))

    assert chat.bodies[1]["messages"][1:] == [{"role": "user", "content": "Find 7."}]
    assert chat.last_messages == [SYSTEM, QUESTION, CALLS, ("tool", "Found."), ("tool", "3")]


def test_an_agent_continues_the_conversation_that_it_is_given(scenario, chat):
    url = chat.script(answer(FIND), DONE, answer("Gladly."))
    including = {"data.response.includeAgentContext": "=true", "data.response.includeAssistantMessage": "=true"}
    following = including | {"agentContext": "=agent.context", "data.userPrompt.prompt": "Thanks!"}

    scenario.begin(agent(url, FIND_ORDER, inputs=including), agent(url, ASK_CLERK, inputs=following, element_id="two"))

    assert chat.last_messages == [SYSTEM, QUESTION, CALLS, FOUND, ("assistant", "Refunded."), ("user", "Thanks!")]
    usage = {"inputTokenCount": 300, "outputTokenCount": 21}
    assert scenario.result["context"]["metrics"] == {"modelCalls": 3, "tokenUsage": usage}
    usage = {"inputTokenCount": 100, "outputTokenCount": 7, "totalTokenCount": 107}
    assert scenario.result["responseMessage"] == {
        "role": "assistant",
        "content": [{"type": "text", "text": "Gladly."}],
        "metadata": {"framework": {"tokenUsage": usage, "finishReason": "STOP"}},
    }


def test_an_event_waits_for_the_tools(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK, FIND), DONE), FIND_ORDER, ASK_CLERK, NEWS))
    scenario.signal("news")
    scenario.run_agents()
    assert len(chat.requests) == 1

    scenario.finish_tool(TASK, approved=False)

    assert chat.last_messages[3:] == [("tool", "false"), FOUND, ("user", "The shop has closed.")]


def test_an_event_can_cancel_the_tools_even_if_the_next_answer_is_wrong(scenario, chat):
    url = chat.script(answer(ASK, FIND), answer(call("unknown", {})), DONE)
    scenario.begin(agent(url, FIND_ORDER, ASK_CLERK, NEWS, inputs={"data.events.behavior": "INTERRUPT_TOOL_CALLS"}))

    scenario.signal("news")
    scenario.run_agents()

    cancelled = "tool", "The tool was cancelled before it had a result."
    assert chat.last_messages[3:-1] == [cancelled, FOUND, ("user", "The shop has closed."), CALLS]
    assert scenario.result == {"responseText": "Refunded."}


@pytest.mark.parametrize(("size", "rounds"), [(1, 1), (7, 1), (8, 2), (10, 2), (11, 3)])
def test_the_window_keeps_the_prompts_and_parts_no_call_from_its_result(scenario, chat, size, rounds):
    url = chat.script(*(answer(FIND, FIND) for _ in range(4)), DONE)
    scenario.begin(agent(url, inputs={"data.memory.contextWindowSize": f"={size}"}))
    assert chat.last_messages == [SYSTEM, QUESTION, *[CALLS, FOUND, FOUND] * rounds]


def test_at_the_limit_of_calls_a_person_can_allow_more(scenario, chat):
    url = chat.script(answer(FIND), answer(call("unknown", {})), DONE)
    scenario.begin(agent(url, inputs={"data.limits.maxModelCalls": "=2"}))
    assert len(chat.requests) == 2
    assert "limit of model calls: 2" in scenario.messages[0]
    assert "raise limits.maxModelCalls" in scenario.ask("stalls")["items"][0]["advice"]

    scenario.set(scenario.incidents()[0].owner.key, data={"limits": {"maxModelCalls": 3}})
    scenario.resolve()
    scenario.run_agents()

    assert [role for role, _ in chat.last_messages] == ["user", "assistant", "tool", "assistant", "tool"]
    assert scenario.result == {"responseText": "Refunded."}


def test_old_messages_make_room_and_a_result_beyond_the_limit_is_an_incident(scenario, chat):
    url = chat.script(*(answer(call("read", {})) for _ in range(5)), DONE)
    scenario.begin(agent(url, b.service_task("read"), inputs={"data.memory.contextWindowSize": "=4"}))
    for _ in range(4):
        scenario.finish_tool("read", toolCallResult="x" * (MAX_CONVERSATION_BYTES // 3))
    (shown,) = scenario.ask(f"instances/{scenario.key}/conversations")["items"]
    assert (shown["omitted_messages"], shown["model_calls"], shown["messages"][-2]["is_cut_off"]) == (4, 5, True)

    scenario.finish_tool("read", toolCallResult="x" * MAX_CONVERSATION_BYTES)

    assert len(chat.requests) == 5
    assert "conversation is too large" in scenario.messages[0]
    scope = scenario.incidents()[0].owner.key
    (result,) = scenario.variables(scope)["toolCallResults"]
    scenario.set(scope, toolCallResults=[result | {"content": "short"}])
    scenario.resolve()
    scenario.run_agents()
    assert chat.last_messages[-1] == ("tool", "short")


@pytest.mark.parametrize(
    ("response", "attempts", "message"),
    [
        ((429, {}, {"error": {"message": "Slow down."}}), 3, "responded with 429. Slow down."),
        ((503, {}, b"<h1>Busy</h1>"), 3, "responded with 503"),
        ((200, {}, {"choices": []}), 3, "no answer in the format"),
        ((200, {}, b"\xff data: {}"), 3, "no answer in the format"),
        ((401, {}, {"error": {"message": f"Wrong key {SECRET}."}}), 1, "responded with 401. Wrong key ***."),
        ((307, {"location": "/v1/chat/completions"}, b""), 1, "responded with 307"),
        (answer("", finish_reason="content_filter"), 1, "content filter"),
        (answer("", finish_reason="length"), 1, "used up its tokens"),
    ],
)
def test_only_a_passing_failure_uses_the_retries(scenario, chat, response, attempts, message):
    scenario.begin(agent(chat.script(*[response] * 4), inputs=WITH_KEY))
    assert len(chat.requests) == attempts
    assert message in scenario.messages[0]


def test_a_retry_waits_as_long_as_the_server_asks(scenario, chat):
    scenario.begin(agent(chat.script((429, {"retry-after": "30"}, {}), DONE)))
    assert scenario.result is None
    scenario.wait(31)
    scenario.run_agents()
    assert chat.last_messages == [SYSTEM, QUESTION]


def test_an_answer_that_is_no_json_counts_and_is_asked_for_again(scenario, chat):
    inputs = {"data.response.format.type": "json", "data.response.includeAgentContext": "=true"}
    scenario.begin(agent(chat.script(answer(FIND), DONE, answer("```json\n[1.5]\n```")), inputs=inputs))
    assert chat.bodies[1] == chat.bodies[2]
    assert chat.bodies[2]["response_format"] == {"type": "json_object"}
    assert scenario.result["responseJson"] == [1.5]
    assert scenario.result["context"]["metrics"]["modelCalls"] == 3


@pytest.mark.parametrize(("text", "parsed"), [("Fine.", {}), ('{"a": 1}', {"responseJson": {"a": 1}})])
def test_a_text_is_also_read_as_json_on_request(scenario, chat, text, parsed):
    scenario.begin(agent(chat.script(answer(text)), inputs={"data.response.format.parseJson": "=true"}))
    assert scenario.result == {"responseText": text, **parsed}


@pytest.mark.parametrize(
    ("handling", "active"), [('bpmnError("LIMIT")', "escalated"), ('ignoreError({agent: "none"})', "after")]
)
def test_an_error_expression_handles_the_documented_codes(scenario, chat, handling, active):
    headers = {"errorExpression": f'=if error.code = "MAXIMUM_NUMBER_OF_MODEL_CALLS_REACHED" then {handling} else null'}
    limited = agent(chat.script(answer(FIND)), inputs={"data.limits.maxModelCalls": "=1"}, headers=headers)
    scenario.begin(limited, [b.boundary("caught", "assistant", b.error("LIMIT")), b.service_task("escalated")])
    assert scenario.active() == [active]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"inputs": {"provider.type": "anthropic"}}, "needs openaiCompatible as provider.type"),
        ({"inputs": {"data.memory.storage.type": "camunda-document"}}, "needs in-process"),
        ({"inputs": {"data.userPrompt.documents": '=[{documentId: "1"}]'}}, "cannot send documents"),
        ({"inputs": {"data.userPrompt.prompt": "=null"}}, "has no prompt"),
        ({"inputs": {"data.limits.maxModelCalls": "many"}}, "whole number above 0"),
        ({"inputs": {f"{SERVER}.model.model": "=null"}}, "model.model is missing"),
        ({"inputs": {f"{SERVER}.model.parameters.topP": "high"}}, "topP must be a number"),
        ({"inputs": {f"{SERVER}.authentication.apiKey": "{{secrets.LOST}}"}}, "has no secret LOST"),
        ({"inputs": {"agentContext": '={state: "READY", conversation: {}}'}}, "not a conversation of the built-in"),
        ({"result": "=toolCallResult"}, "lacks the output element"),
    ],
)
def test_a_wrong_setting_is_an_incident_before_any_call(scenario, chat, options, message):
    scenario.begin(agent(chat.script(DONE), **options))
    assert message in scenario.messages[0]
    assert not chat.requests


def test_the_address_rules_apply(scenario):
    with ChatServer("127.0.0.2") as outside:
        scenario.begin(agent(outside.script(DONE)))
    assert "not allowed" in scenario.messages[0]
    assert not outside.requests


def test_secrets_reach_the_server_but_never_the_conversation(scenario, chat):
    escaped = '{"number": "' + "".join(f"\\u{ord(it):04x}" for it in SECRET) + '"}'
    url = chat.script(answer(call("find_order", escaped)), answer(f"{SECRET} {{{{secrets.KEY}}}}"), DONE)
    scenario.store_secret("URL", url)
    inputs = WITH_KEY | {
        f"{SERVER}.endpoint": "{{secrets.URL}}",
        "provider.anthropic.authentication.apiKey": "{{secrets.UNUSED}}",
        "data.systemPrompt.prompt": "Keep {{secrets.KEY}}.",
        "data.response.includeAgentContext": "=true",
    }
    following = inputs | {"agentContext": "=agent.context", "data.userPrompt.prompt": "=agent.responseText"}

    scenario.begin(agent(url, FIND_ORDER, inputs=inputs), agent(url, ASK_CLERK, inputs=following, element_id="two"))

    assert [it["headers"]["authorization"] for it in chat.requests] == [f"Bearer {SECRET}"] * 3
    assert chat.last_messages[3:] == [
        ("tool", '{"order":"***","total":40}'),
        ("assistant", "*** {{secrets.KEY}}"),
        ("user", "*** {{secrets.KEY}}"),
    ]
    assert SECRET not in json.dumps([chat.bodies, scenario.result]) + str(scenario.log)
    secrets = {it["name"]: it for it in scenario.ask("secrets")["items"]}
    assert secrets.keys() == {"KEY", "URL"}
    assert secrets["KEY"]["maskings"][0]["element_id"] == "assistant"


@pytest.mark.parametrize("count", [1, len(SECRET)])
def test_a_secret_that_an_answer_spells_with_escapes_is_masked(scenario, chat, count):
    escaped = "".join(f"\\u{ord(it):04X}" for it in SECRET[:count]) + SECRET[count:]
    text = f'{{"{escaped}": "\\ud83d\\ude00\\n{escaped}\\u00e4", "pin": 1.2345678e7}}'
    scenario.store_secret("PIN", "12345678")
    url = chat.script(answer(call("find_order", f'{{"number": "{escaped}')), answer(text))

    scenario.begin(agent(url, inputs=WITH_KEY | {"data.response.format.parseJson": "=true"}))

    assert scenario.result == {
        "responseText": text.replace(escaped, "***"),
        "responseJson": {"***": "\U0001f600\n***ä", "pin": "***"},
    }
    (shown,) = scenario.ask(f"instances/{scenario.key}/conversations")["items"]
    assert shown["messages"][2]["tool_calls"][0]["arguments"] == '{"number": "***'


def test_the_history_names_the_variables_of_a_tool_call_after_the_agent(scenario, chat):
    scenario.begin(agent(chat.script(answer(ASK)), name="Handle the request"))

    variables = scenario.ask(f"instances/{scenario.key}/variables")["items"]

    assert [it["element_name"] for it in variables if it["name"] == "toolCall"] == ["Handle the request"]


def test_the_history_shows_the_conversation_to_those_who_may_read_variables(scenario, chat):
    scenario.begin(agent(chat.script(answer(FIND, call("unknown", {})), answer(ASK))))
    path = f"instances/{scenario.key}"

    (shown,) = scenario.ask(f"{path}/conversations")["items"]

    assert (shown["element_id"], shown["is_open"]) == ("assistant", True)
    assert (shown["model_calls"], shown["input_tokens"], shown["output_tokens"]) == (2, 200, 14)
    assert [it["role"] for it in shown["messages"]] == ["system", "user", "assistant", "tool", "tool", "assistant"]
    assert [it["refusal"] for it in shown["messages"][2]["tool_calls"]] == [None, "There is no tool of this name."]
    assert scenario.ask(f"{path}/conversations", scope=shown["scope_key"])["items"] == [shown]
    assert scenario.ask(f"{path}/conversations", scope=scenario.key)["items"] == []
    assert scenario.ask(path)["has_conversations"]
    assert scenario.request(f"{path}/conversations", scopes={"workflows:read"}).status == 403
    assert not json.loads(scenario.request(path, scopes={"workflows:read"}).body)["has_conversations"]
