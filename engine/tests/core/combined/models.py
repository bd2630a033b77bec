"""Extends the random models with data, so that every feature meets the variables of the others.

BPMN leaves open in which order concurrent tokens move. To give each command one right result, a token that runs beside
another one first reaches an element that waits, and changes nothing before that.
"""

from random import Random
from typing import Any

from tests.core.random_models import RandomModel
from tests.languages.bpmn import build as b

# There are few names, so that inner scopes often hide the variables of outer ones.
NAMES = ("a", "b", "c")
SWITCHES = ("left", "right")
CODES = ("E", "F")
START_VARIABLES = {"key": "k", "a": 1, "b": 2, "left": True, "right": False, "order": {"id": 3}}
WAITING_RULES = ("task", "task", "wait", "fork", "fork", "selection", "scope", "scope", "race", "undone")
IMMEDIATE_RULES = ("script", "choice", "escalated", "compensated")

Path = list[Any]


class CombinedModel(RandomModel):
    """Draws a process within what the reference interpreter knows.

    Attributes:
        is_concurrent: The next part may be reached while another token is moving.
        may_block: The model lets a token miss a join, or lets two tokens take one flow.
    """

    def __init__(self, random: Random, process_id: str, size: int) -> None:
        super().__init__(random, WAITING_RULES + IMMEDIATE_RULES)
        self.process_id = process_id
        self.parts_left = size
        self.listening_share = random.choice([0, 0.1, 0.3])
        self.is_concurrent = True
        self.may_block = False
        self.has_calls = False

    def draw(self, depth: int) -> bytes:
        return b.process(*self.scope_content(depth), process_id=self.process_id, **self.listen("start", "end"))

    def happens(self, probability: float) -> bool:
        return self.random.random() < probability

    def parts(self, depth: int) -> Path:
        path = []
        for _ in range(self.random.randint(1, max(1, depth))):
            rules = WAITING_RULES if self.is_concurrent else self.rules
            rule = self.random.choice(rules if depth > 0 and self.parts_left > 0 else ["task", "task", "wait"])
            self.parts_left -= 1
            path += getattr(self, rule)(depth - 1)
        return path

    def branch(self, depth: int) -> Path:
        self.is_concurrent = True
        return self.parts(depth)

    # Data -------------------------------------------------------------------------------------------------------------

    def expression(self) -> str:
        name = self.random.choice([*NAMES, *NAMES, "item", "results"])
        return self.random.choice([f"={name}", f"=[{name}, {self.count}]", f'="v{self.count}"'])

    def mappings(self, *directions: str) -> dict[str, dict[str, str]]:
        chosen = {}
        for direction in directions:
            targets = self.random.sample([*NAMES, f"order.{direction}"], self.random.choice([0, 0, 1, 2]))
            chosen[direction] = {target: self.expression() for target in targets}
        return chosen

    def condition(self) -> b.Flow:
        return b.when(f"={self.random.choice(SWITCHES)} = true")

    def activity_options(self) -> dict[str, Any]:
        """Return mappings and listeners, and perhaps a multi-instance marker."""
        options = self.mappings("inputs", "outputs") | self.listen("start", "end")
        if self.happens(0.25):
            is_sequential = self.happens(0.5)
            items = self.random.choice(["=[7, 8]", "=[a, b]", "=[7, 8, 9]", "=[7]" if self.is_concurrent else "=[]"])
            conditions = [None, None, None, "=numberOfCompletedInstances = 2"]
            results = [None, "=a", "=c"]
            # While an item's end listeners run, other items race with it for the shared variables.
            if "end" not in options["listeners"]:
                conditions.append("=right = true")
                results.append("=[item, b]")
            until = self.random.choice(conditions)
            result = self.random.choice(results)
            options["loop"] = b.loop(items, "item", result and "results", result, is_sequential, until)
            # Each item waits for messages of its own.
            options["inputs"]["key"] = "=key + string(loopCounter)"
            options["listeners"] |= self.listen("beforeAll")["listeners"]
            self.is_concurrent |= not is_sequential and items != "=[]"
        return options

    # Activities -------------------------------------------------------------------------------------------------------

    def activity(self, name: str, **options: Any) -> b.Part:
        options |= self.activity_options()
        self.is_concurrent = False
        if self.process_id != "called" and self.happens(0.15):
            self.has_calls = True
            passes_all = self.happens(0.7)
            if not passes_all:
                options["inputs"].setdefault("key", "=key")
            return b.call(name, "called", returns_all=self.happens(0.7), passes_all=passes_all, **options)
        if self.happens(0.15):
            options["listeners"] |= self.listen("creating")["listeners"]
            return b.user_task(name, native=True, **options)
        return b.service_task(name, **options)

    def subprocess(self, depth: int, **options: Any) -> b.Part:
        options |= self.activity_options()
        return b.subprocess(self.name("scope"), *self.scope_content(depth), **options)

    def scope_content(self, depth: int, first: b.Part | None = None) -> Path:
        outer, self.side_paths = self.side_paths, []
        path = [first or b.start(self.name("start"), **self.listen("end")), *self.parts(depth)]
        path += self.ending()
        if self.happens(0.25) and self.parts_left > 0:
            for event, is_interrupting in self.random_events("escalation"):
                self.add_event_subprocess(depth - 1, event, is_interrupting)
        content, self.side_paths = [*path, *self.side_paths], outer
        return content

    def task(self, depth: int) -> Path:
        return self.attach_events(self.activity(self.name("task")), depth)

    def scope(self, depth: int) -> Path:
        return self.attach_events(self.subprocess(depth), depth)

    def script(self, depth: int) -> Path:
        options = self.mappings("inputs", "outputs") | self.listen("start", "end")
        result = self.random.choice(NAMES)
        if result in options["inputs"] or "start" in options["listeners"]:
            # The documentation says both that a local variable of this name gets the result, and that the parent does.
            result = "total"
        return [b.script_task(self.name("script"), self.expression(), result, **options)]

    # Gateways ---------------------------------------------------------------------------------------------------------

    def fork(self, depth: int) -> Path:
        fork = b.parallel(self.name("fork"))
        join = b.parallel(f"join-of-{fork.id}", **self.listen("start"))
        if self.happens(0.2):
            self.side_paths.append([fork.id, join.id])
        other = self.branch(depth)
        is_concurrent = self.is_concurrent
        self.side_paths.append([fork.id, *other, join.id])
        path = [fork, *self.branch(depth), join]
        self.is_concurrent |= is_concurrent
        return path

    def selection(self, depth: int) -> Path:
        default = b.flow(self.name("default"))
        fork = b.inclusive(self.name("select"), default=default.id)
        join = b.inclusive(f"join-of-{fork.id}", **self.listen("start"))
        self.side_paths.append([fork.id, default, b.service_task(self.name("task")), join.id])
        self.side_paths.append([fork.id, self.condition(), *self.branch(depth), join.id])
        path = [fork, b.when("=true") if self.happens(0.7) else self.condition(), *self.branch(depth), join]
        # The join can also fire because another token has left its branch.
        self.is_concurrent = True
        return path

    def choice(self, depth: int) -> Path:
        default = b.flow(self.name("default"))
        choice = b.exclusive(self.name("choice"), default=default.id, **self.listen("start"))
        merge = b.exclusive(self.name("merge"))
        self.side_paths.append([choice.id, default, merge.id])
        return [choice, self.condition(), *self.parts(depth), merge]

    def race(self, depth: int) -> Path:
        gateway = b.event_gateway(self.name("race"))
        merge = b.exclusive(self.name("merge"))
        self.side_paths.append([gateway.id, self.catch_event("end"), merge.id])
        return [gateway, self.catch_event("end"), merge]

    # Events -----------------------------------------------------------------------------------------------------------

    def event(self, kind: str) -> b.Part:
        match kind:
            case "message":
                return b.message(self.name(f"{self.process_id}-message"), "=key")
            case "signal":
                return b.signal(self.name(f"{self.process_id}-signal"))
            case "timer":
                return b.timer(f"PT{self.random.randrange(10, 1000)}S")
        return getattr(b, kind)(self.random.choice(["", *CODES]))

    def random_events(self, *more_kinds: str) -> list[tuple[b.Part, bool]]:
        kinds = self.random.sample(["message", "signal", "timer", "error", *more_kinds], self.random.randint(1, 2))
        return [(self.event(kind), kind == "error" or self.happens(0.5)) for kind in kinds]

    def catch_event(self, *listener_events: str) -> b.Part:
        self.is_concurrent = False
        event = self.event(self.random.choice(["message", "message", "signal", "timer"]))
        return b.catch(self.name("wait"), event, **self.mappings("outputs"), **self.listen(*listener_events))

    def wait(self, depth: int) -> Path:
        if self.happens(0.6):
            return [self.catch_event("start", "end")]
        task = b.receive_task(self.name("receive"), self.event("message"), **self.activity_options())
        self.is_concurrent = False
        return self.attach_events(task, depth)

    def pause(self) -> Path:
        """Return a plain task if the token has to wait before it may change anything."""
        path = [b.service_task(self.name("task"))] if self.is_concurrent else []
        self.is_concurrent = False
        return path

    def ending(self) -> Path:
        code = self.random.choice(CODES)
        event = self.random.choice([b.terminate(), b.error(code), b.compensation(), b.compensation(), *[None] * 10])
        return [*self.pause(), b.end(self.name("end"), event)]

    def escalated(self, depth: int) -> Path:
        self.is_concurrent = True
        return [b.throw(self.name("escalate"), b.escalation(self.random.choice(CODES))), *self.pause()]

    def attach_events(self, activity: b.Part, depth: int) -> Path:
        """Return the path through an activity that may get boundary events."""
        if self.happens(0.15):
            self.add_handler(activity)
        if self.happens(0.7):
            return [activity]
        merge = b.exclusive(self.name("merge"))
        more_kinds = ["escalation"] if activity.xml.startswith(("<subProcess", "<callActivity")) else []
        for event, is_interrupting in self.random_events(*more_kinds):
            options = self.mappings("outputs") | self.listen("end")
            first = b.boundary(self.name("event"), activity.id, event, is_interrupting, **options)
            rejoins = self.happens(0.8 if is_interrupting else 0.2)
            self.may_block |= rejoins != is_interrupting
            self.is_concurrent = not (rejoins and is_interrupting)
            self.side_paths.append([first, *self.pause(), *([merge.id] if rejoins else self.ending())])
        return [activity, merge]

    def add_event_subprocess(self, depth: int, event: b.Part, is_interrupting: bool) -> None:
        outputs = self.mappings("outputs")["outputs"]
        listeners = self.listen("end") if outputs else {}
        first = b.start(self.name("start"), event, is_interrupting, outputs=outputs, **listeners)
        self.is_concurrent = not is_interrupting
        content = self.scope_content(min(depth, 1), first)
        options = self.mappings("inputs", "outputs") | self.listen("start", "end")
        if not outputs:
            # The documentation leaves open what input mappings and listeners see of an unmapped payload.
            options["inputs"] = dict.fromkeys(options["inputs"], f'="v{self.count}"')
            options["listeners"].pop("start", None)
        self.side_paths.append([b.event_subprocess(self.name("events"), *content, **options)])

    # Compensation -----------------------------------------------------------------------------------------------------

    def add_handler(self, activity: b.Part) -> None:
        if self.happens(0.15):
            handler = self.subprocess(0, undoes=True)
        else:
            handler = self.activity(self.name("undo"), undoes=True)
        event = b.boundary(self.name("undoing"), activity.id, b.compensation(), undo=handler.id)
        self.side_paths += [[handler], [event]]

    def undone(self, depth: int) -> Path:
        activity = self.activity(self.name("task"))
        self.add_handler(activity)
        if self.happens(0.4):
            return [activity]
        path = [activity, *self.parts(depth), *self.pause()]
        return path + self.compensated(depth, self.random.choice([None, None, activity.id]))

    def compensated(self, depth: int, activity_id: str | None = None) -> Path:
        return [b.throw(self.name("regret"), b.compensation(activity_id), **self.listen("start", "end"))]
