"""The workload: small processes in which messages, signals and deadlines compete, and the commands for them."""

import json
from dataclasses import dataclass
from functools import cache

from flowplane_engine.core.rejections import CommandRejected
from flowplane_engine.node.errors import Overloaded, Unavailable
from flowplane_engine.node.gateway.grpc_messages.deployments import Deployment
from flowplane_engine.node.gateway.grpc_messages.events import MessagePublication, Signal
from flowplane_engine.node.gateway.grpc_messages.instances import InstanceStart
from flowplane_engine.node.gateway.grpc_messages.jobs import JobCompletion
from flowplane_engine.protocol.refusals import Refused
from tests.languages.bpmn import build as b
from tests.simulation.cluster import MAX_STEPS

REFUSALS = (Refused, Unavailable, Overloaded, CommandRejected)
LONG_TTL = 600
MAX_DEADLINE = 15

_DEADLINE = b.timer("=duration(deadline)")
_PAID = b.message("paid", "=id")
_SENT = b.message("sent", "=id")


def _race(event):
    timeout = ["choose", b.catch("deadline", _DEADLINE), b.end("cancelled")]
    return b.start(), b.event_gateway("choose"), b.catch("in-time", event), b.end(), timeout


def _limit(activity, **options):
    timeout = [b.boundary("deadline", activity.id, _DEADLINE, **options), b.end("late")]
    return b.start(), activity, b.end(), timeout


_BOTH = (b.start("begin"), b.catch("first", _PAID), b.catch("second", _SENT), b.end("done"))
_CART = (
    b.start(),
    b.event_gateway("choose"),
    b.catch("close", _SENT),
    b.end(),
    ["choose", b.catch("add", _PAID), "choose"],
)
_WORK = b.service_task("work", "=id")
_WITHDRAWAL = [b.boundary("withdrawn", "work", _PAID), b.end("stopped")]
_EACH_PAYMENT = [b.boundary("each", "receive", _PAID, interrupting=False), b.end("noted")]
_MANY_STEPS = b.task("many", content=b.loop(f"=for i in 1..{MAX_STEPS // 2} return i", sequential=True))
# Nobody does this job, so its deadline ends it after this long.
JOB_SECONDS = 2
_RESTED = (
    b.start(),
    b.catch("pause", _DEADLINE),
    b.subprocess("limited", b.start("begin"), b.catch("rest", b.timer("PT1S")), _WORK, _WITHDRAWAL),
    b.catch("first", _PAID),
    [b.boundary("deadline", "limited", b.timer(f"PT{1 + JOB_SECONDS}S")), b.end("late")],
)
_TIMED = (
    b.start(),
    b.subprocess("limited", b.start("begin"), b.catch("pause", _DEADLINE), b.catch("rest", b.timer("PT1S"))),
    b.end(),
    [b.boundary("deadline", "limited", b.timer('=duration(deadline) + duration("PT4S")')), b.end("late")],
)
# For each kind of case, its process and what clients send to it, in this order.
KINDS = {
    "wait": ((b.start(), b.catch("first", _PAID), b.end()), ["paid"]),
    "cart": (_CART, ["paid", "paid", "paid", "sent"]),
    "opened": ((b.start("start", b.message("open")), *_race(_PAID)[1:]), ["paid"]),
    "gateway": (_race(_PAID), ["paid"]),
    "signal": (_race(b.signal("=id")), ["signal"]),
    "boundary": (_limit(b.receive_task("receive", _PAID)), ["paid"]),
    "reminder": (_limit(b.receive_task("receive", _PAID), interrupting=False), ["paid"]),
    "called": (_limit(b.call("call", "wait")), ["paid"]),
    "successive": (_BOTH, ["paid", "sent"]),
    "scope": (_limit(b.subprocess("both", *_BOTH)), ["paid", "sent"]),
    "delayed": ((b.start(), b.catch("pause", _DEADLINE), b.catch("first", _PAID), b.end()), ["paid"]),
    "shared": (_race(_PAID), ["start", "paid", "start"]),
    "worked": ((*_limit(_WORK), _WITHDRAWAL), ["complete"]),
    "urged": ((*_limit(_WORK, interrupting=False), _WITHDRAWAL), ["complete"]),
    "postponed": ((b.start(), b.catch("first", _PAID), _MANY_STEPS, *_race(_SENT)[1:]), ["paid", "sent"]),
    "rested": (_RESTED, ["paid"]),
    "timed": (_TIMED, []),
    "repeated": ((*_limit(b.receive_task("receive", _SENT)), _EACH_PAYMENT), ["paid", "paid", "sent"]),
}
# A pause would hide the jobs of the other kinds, or stop their work at any step. A call would be paused with "wait".
PAUSABLE = KINDS.keys() - {"worked", "urged", "postponed", "rested", "wait"}


@dataclass(frozen=True)
class Command:
    """`action` is "start", "signal", "complete" or a message's name. `seconds` is a deadline or a time to live."""

    case: str
    number: int
    action: str
    seconds: int
    at: float

    @property
    def name(self):
        return f"{self.case}/{self.number}"

    @property
    def kind(self):
        return self.case.partition("-")[0]

    async def send(self, cell):
        variables = {"command": self.name}
        if self.action == "signal":
            request = Signal(self.case, json.dumps(variables))
            return await cell.call("BroadcastSignal", request)
        if self.action == "complete":
            request = JobCompletion(cell.cluster.find_job(self.case), json.dumps(variables))
            return await cell.call("CompleteJob", request)
        if self.action != "start":
            return await self._publish(cell, self.action, variables, self.seconds)
        variables |= {"id": self.case, "deadline": f"PT{self.seconds}S"}
        if self.kind == "opened":
            return await self._publish(cell, "open", variables, 0)
        return await cell.call("CreateProcessInstance", make_start(self.kind, variables))

    async def _publish(self, cell, name, variables, ttl):
        request = MessagePublication(name, self.case, ttl_ms=ttl * 1000, variables=json.dumps(variables))
        return await cell.call("PublishMessage", request)


def make_start(process_id, variables):
    return InstanceStart(process_id, version=-1, variables=json.dumps(variables))


def plan_case(chance, kind, number, begins_at):
    """Return the commands for one instance. A message may come before the start, or after the deadline."""
    case = f"{kind}-{number}"
    commands = [Command(case, 0, "start", chance.randint(1, MAX_DEADLINE), begins_at + 2)]
    actions = KINDS[kind][1]
    times = sorted(begins_at + chance.uniform(0, 12) for _ in actions)
    for action, at in zip(actions, times, strict=True):
        # The order of messages is promised only while they have time to live.
        ttl = LONG_TTL if kind == "cart" else chance.choice([1, 4, LONG_TTL])
        seconds = chance.randint(1, MAX_DEADLINE) if action == "start" else ttl
        commands.append(Command(case, len(commands), action, seconds, at))
    return commands


@cache
def _write_model(kind):
    if kind == "job":
        return b.process(b.start(), b.service_task("work", "job"), b.end(), process_id="job")
    return b.process(*KINDS[kind][0], process_id=kind)


async def deploy(cluster, kinds):
    if "called" in kinds:
        kinds = {*kinds, "wait"}
    files = [(f"{kind}.bpmn", _write_model(kind)) for kind in sorted(kinds)]
    await cluster.cells[1].call("DeployResource", Deployment(files))
