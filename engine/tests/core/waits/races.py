"""Models in which timers, messages and signals compete, and partitions that can be down or cut off."""

from itertools import permutations

from flowplane_engine.core.records.events import ElementLeft, Exit
from tests.core.partitions import Partitions, key_at
from tests.languages.bpmn import build as b

HOME = 1
KEY = key_at(HOME)
A = b.message("A", "=id")
B = b.message("B", "=id")
GO = b.signal("go")
DEADLINE = b.timer("PT21S")


def limit(activity, **options):
    """Return the steps of an activity that has a deadline."""
    deadline = b.boundary(f"{activity.id}-deadline", activity.id, DEADLINE, **options)
    return activity, [deadline, b.end(f"{activity.id}-late")]


def race(name, event):
    """Return the steps of a gateway that waits for an event until a deadline."""
    timeout = [name, b.catch(f"{name}-deadline", DEADLINE), b.end(f"{name}-late")]
    return b.event_gateway(name), b.catch(f"{name}-in-time", event), timeout


def model(*steps, **options):
    branches = [step for step in steps if isinstance(step, list)]
    return b.process(b.start(), *(step for step in steps if not isinstance(step, list)), *branches, **options)


def handler(event, **options):
    return [b.event_subprocess("handler", b.start("handled", event, **options), b.end("handler-end"))]


def collect(first, second):
    others = ["next", b.catch("second", second), "next"], ["next", b.catch("idle", DEADLINE), "next"]
    return model(b.event_gateway("next"), b.catch("first", first), "next", *others)


PAY = model(*limit(b.receive_task("pay", A)), b.end("shipped"))
_TWO = b.subprocess("two", b.start("begin"), b.catch("a", A), b.catch("b", B))
_FORKED = b.subprocess("both", b.start("begin"), b.parallel("fork"), b.catch("a", A), ["fork", b.catch("t", DEADLINE)])
MODELS = {
    "boundary": PAY,
    "reminder": model(*limit(b.receive_task("pay", A), interrupting=False), b.end()),
    "two messages": model(*race("one", A), *race("two", B)),
    "two signals": model(*race("one", GO), *race("two", GO)),
    "signal after message": model(*race("one", A), *race("two", GO)),
    "message after signal": model(*race("one", GO), *race("two", A)),
    "after a timer": model(b.catch("pause", DEADLINE), *race("one", A), *race("two", GO)),
    "scope": model(*limit(_TWO), b.end()),
    "interrupting handler": model(b.catch("pause", DEADLINE), b.catch("more", DEADLINE), handler(A)),
    "repeated handler": model(*race("one", B), handler(A, interrupting=False)),
    "terminating timer": model(
        b.parallel("fork"), b.catch("a", A), ["fork", b.catch("t", DEADLINE), b.end("stop", b.terminate())]
    ),
    "terminating message": model(
        b.parallel("fork"), b.catch("t", DEADLINE), ["fork", b.catch("a", A), b.end("stop", b.terminate())]
    ),
    "after a join": model(
        b.parallel("fork"),
        b.catch("a", A),
        b.parallel("join"),
        *race("one", B),
        ["fork", b.catch("t", DEADLINE), "join"],
    ),
    "after a scope": model(_FORKED, *race("one", B)),
    "loop": collect(A, B),
}


class Outages(Partitions):
    """Nothing reaches or leaves the partitions that are `cut_off` or `down`. The latter fire no timers either."""

    def __init__(self, *files, partitions=3):
        self.cut_off = set()
        self.down = set()
        self.path = []
        super().__init__(*files, partitions=partitions)
        for follower in self.followers.values():
            self._record_path(follower.engine.state)

    def _record_path(self, state):
        leave = state.appliers[ElementLeft]

        def record(event):
            if event.how is Exit.COMPLETED:
                self.path.append(state.instances[event.key].element.id)
            leave(event)

        state.appliers[ElementLeft] = record

    def run(self, seconds=0):
        """Let time pass second by second."""
        self._work()
        for _ in range(seconds):
            self.now += 1000
            self._work()

    def recover(self):
        self.cut_off = set()
        self.down = set()
        self.run()

    def _work(self):
        running = [it for it in self.ids if it not in self.down]
        is_busy = True
        while is_busy:
            is_busy = False
            for partition in running:
                due = self.leaders[partition].next_due()
                if due is not None and due <= self.now:
                    self.do(partition, "process_due")
                    is_busy = True
            for sender, receiver in permutations(set(running) - self.cut_off, 2):
                if self.leaders[sender].state.outboxes[receiver].pending:
                    self.carry(sender, receiver)
                    self.carry(receiver, sender)
                    is_busy = True
