"""Models with an AI agent, a scripted chat model on loopback, and the agent's jobs on an engine in this process."""

import asyncio
import json

import msgspec
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.languages.bpmn.agent_settings import BUILT_IN_WORKER
from flowplane_engine.languages.feel import encode_json
from flowplane_engine.view.connectors.agent.job import AgentJob
from flowplane_engine.view.connectors.jobs import TakenJob
from flowplane_engine.view.connectors.rest_client import RestClient
from tests.languages.bpmn.build import ad_hoc, end, script_task, start, tag, user_task
from tests.view.connectors.parts import EchoServer
from tests.view.connectors.scenario import ConnectorScenario

AGENT = "io.camunda.agenticai:aiagent-job-worker:1"
SERVER = "provider.openaiCompatible"
AGENT_V2 = "io.camunda.agenticai:aiagent:subprocess:2"
CUSTOM_BACKEND = "provider.openai.backend.custom"
FIND_ORDER = script_task(
    "find_order",
    "={order: number, total: 40}",
    "toolCallResult",
    name="Finds an order",
    inputs={"number": '=fromAi(toolCall.number, "The order\'s number")'},
)
ASK_CLERK = user_task(
    "ask_clerk",
    native=True,
    inputs={"amount": '=fromAi(toolCall.amount, "In euros", "number", {minimum: 0.5})'},
    outputs={"toolCallResult": "=approved"},
)


def agent(url, *tools, inputs=None, element_id="assistant", without="", **options):
    """Return an agent with the settings that Camunda's element template writes, except those of one variable."""
    settings = {
        "provider.type": "openaiCompatible",
        f"{SERVER}.endpoint": url,
        f"{SERVER}.model.model": "small",
        "data.systemPrompt.prompt": "You handle refunds.",
        "data.userPrompt.prompt": "=question",
        "agentContext": None,
        "data.memory.storage.type": "in-process",
        "data.memory.contextWindowSize": "=20",
        "data.limits.maxModelCalls": "=10",
        "data.events.behavior": "WAIT_FOR_TOOL_CALL_RESULTS",
        "data.response.format.type": "text",
        "data.response.format.parseJson": "=false",
        "data.response.includeAssistantMessage": "=false",
        "data.response.includeAgentContext": "=false",
    }
    settings = {target: source for target, source in settings.items() if target.partition(".")[0] != without}
    template = {
        "worker": AGENT,
        "results": "toolCallResults",
        "result": "={id: toolCall._meta.id, name: toolCall._meta.name, content: toolCallResult}",
        "outputs": {"agent": "=agent"},
    }
    paths = [it if isinstance(it, list) else [it] for it in tools or (FIND_ORDER, ASK_CLERK)]
    return ad_hoc(element_id, *paths, inputs=settings | (inputs or {}), **template | options)


def agent_v2(url, *tools, inputs=None):
    """Return an agent with the settings that the template of Camunda 8.10 writes."""
    provider = {
        "provider.type": "openai",
        "provider.openai.api.type": "completions",
        "provider.openai.api.completions.effort": "modelDefault",
        "provider.openai.backend.type": "custom",
        f"{CUSTOM_BACKEND}.endpoint": url,
        f"{CUSTOM_BACKEND}.authentication.type": "apiKey",
        f"{CUSTOM_BACKEND}.authentication.apiKey": "{{secrets.KEY}}",
        "provider.openai.model.model": "small",
    }
    mark = tag("zeebe:agentDefinition", agentType="aiAgentSubProcess")
    return agent(url, *tools, inputs=provider | (inputs or {}), without="provider", worker=AGENT_V2, extensions=mark)


def call(name, arguments, call_id=None):
    text = arguments if isinstance(arguments, str) else json.dumps(arguments)
    return {
        "id": f"id-{name}" if call_id is None else call_id,
        "type": "function",
        "function": {"name": name, "arguments": text},
    }


def answer(*parts, finish_reason=None):
    """Return a response with a text, or with tool calls. It counts 100 tokens of input and 7 of output."""
    if isinstance(parts[0], str):
        choice = {"message": {"role": "assistant", "content": parts[0]}, "finish_reason": finish_reason or "stop"}
    else:
        choice = {"message": {"role": "assistant", "content": None, "tool_calls": parts}, "finish_reason": "tool_calls"}
    usage = {"prompt_tokens": 100, "completion_tokens": 7, "total_tokens": 107}
    return 200, {"content-type": "application/json"}, {"choices": [{"index": 0, **choice}], "usage": usage}


class ChatServer(EchoServer):
    """Gives the responses of its script. Below /slow, each waits for `may_respond`."""

    def script(self, *responses, base="/v1"):
        """Return the endpoint at which it gives them."""
        self.planned.setdefault(f"{base}/chat/completions", []).extend(responses)
        return self.url + base

    @property
    def bodies(self):
        return [json.loads(it["body"].encode("latin-1")) for it in self.requests]

    @property
    def last_messages(self):
        return [(it["role"], it["content"]) for it in self.bodies[-1]["messages"]]


class AgentScenario(ConnectorScenario):
    """`key` is the instance that `begin` has started."""

    def begin(self, *path, question="Refund order 7.", **variables):
        self.deploy(start(), *path, user_task("after", native=True), end())
        self.key = self.start({"question": question, **variables})
        self.run_agents()

    @property
    def result(self):
        return self.variables(self.key).get("agent")

    @property
    def messages(self):
        return [it.message for it in self.incidents()]

    def take(self, job_type, limit=1):
        return self.do(self.engine.activate_jobs, job_type, limit, 60_000, BUILT_IN_WORKER if job_type == AGENT else "")

    def find_key(self, element_id):
        (key,) = [key for key, it in self.engine.state.instances.items() if it.element.id == element_id]
        return key

    def run_agents(self):
        """Do the agents' jobs until none is ready."""
        while jobs := self.take(AGENT):
            self.report(jobs[0], self.think(jobs[0]))

    def think(self, job):
        element_id = job.owner.element.id
        inputs = msgspec.Raw(self.engine.job_variables(job))
        place = str(self.key), "1", "process", element_id, str(job.owner.key)
        taken = TakenJob(str(job.key), job.type, *place, json.loads(job.headers), job.retries, inputs)
        work = AgentJob(taken, self.connectors.catalogue.versions[1].calls[AGENT, element_id], self.connectors)
        return asyncio.run(work.run(RestClient(self.connectors.networks), self.connectors.node))

    def report(self, job, report):
        body = report.body
        variables = encode_json(body["variables"])
        if report.action == "failure":
            self.do(
                self.engine.fail_job, job.key, body["retries"], body["retryBackOff"], body["errorMessage"], variables
            )
        elif report.action == "error":
            self.do(self.engine.throw_error, job.key, body["errorCode"], body["errorMessage"], variables)
        else:
            given = body["result"]
            result = JobResult(
                elements=[(it["elementId"], encode_json(it["variables"])) for it in given.get("activateElements", ())],
                is_fulfilled=given.get("isCompletionConditionFulfilled", False),
                cancels_remaining=given.get("isCancelRemainingInstances", False),
            )
            self.do(self.engine.complete_job, job.key, variables, result)

    def finish_tool(self, job_type, **variables):
        """Complete a tool's job, let the agent go on, and return what that job had."""
        received = self.complete(job_type, variables)
        self.run_agents()
        return received
