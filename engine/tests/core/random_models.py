"""Generates random processes that can always finish, whatever happens to their activities."""

import json

from tests.languages.bpmn.build import (
    ad_hoc,
    boundary,
    call,
    catch,
    compensation,
    condition,
    end,
    error,
    escalation,
    event_gateway,
    event_subprocess,
    exclusive,
    flow,
    inclusive,
    loop,
    message,
    parallel,
    process,
    receive_task,
    service_task,
    signal,
    start,
    subprocess,
    task,
    terminate,
    throw,
    timer,
    user_task,
    when,
)

VARIABLES = {"key": "k-1", "yes": True, "no": False, "many": [1, 2, 3]}
CALLED = process(start(), service_task("ask", "work"), catch("rest", timer("PT3S")), end(), process_id="called")
BASIC_RULES = ("task", "wait", "fork", "choice", "selection", "scope", "repetition", "called_process", "improvised")
INTERRUPTING_RULES = ("guarded", "interruptible", "race", "undone", "terminated", "failing", "escalated", "cut_short")
ALL_RULES = (*BASIC_RULES, *INTERRUPTING_RULES, "delegated")
TASK_EVENTS = ("creating", "assigning", "updating", "completing", "canceling")


class RandomModel:
    """Adds parts to the path of a scope; whatever does not fit on one path goes into `side_paths`.

    Attributes:
        jobs: how many jobs one instance makes, unless something interrupts it.
    """

    def __init__(self, random, rules):
        self.random = random
        self.rules = rules
        self.jobs = 0
        self.factor = 1
        self.side_paths = []
        self.count = 0
        self.listening_share = random.choice([0, 0.3, 0.7])

    def draw(self, depth):
        """Return a whole process."""
        return process(*self.scope_content(depth), **self.listen("start", "end", "cancel"))

    def scope_content(self, depth, *ends):
        """Return what a process or subprocess holds; `ends` takes the place of its end event."""
        outer, self.side_paths = self.side_paths, []
        path = [start(self.name("start"), **self.listen("end")), *self.parts(depth), *(ends or [end(self.name("end"))])]
        content, self.side_paths = [*path, *self.side_paths], outer
        return content

    def name(self, kind):
        self.count += 1
        return f"{kind}-{self.count}"

    def listen(self, *events):
        """Return the options that give an element listeners for some of these events."""
        chosen = {it: self.random.randint(1, 2) for it in events if self.random.random() < self.listening_share}
        self.jobs += self.factor * sum(n for it, n in chosen.items() if it not in ("updating", "canceling", "cancel"))
        return {"listeners": {it: " ".join(["work", '="work"'][:count]) for it, count in chosen.items()}}

    def parts(self, depth):
        """Return one to three things that happen one after the other."""
        if depth <= 0:
            return getattr(self, self.random.choice(["task", "wait"]))(0)
        return [
            part
            for _ in range(self.random.randint(1, 3))
            for part in getattr(self, self.random.choice(self.rules))(depth - 1)
        ]

    # What can happen anywhere -----------------------------------------------------------------------------------------

    def task(self, depth):
        if self.random.random() < 0.2:
            return [task(self.name("pass"), **self.listen("start", "end"))]
        self.jobs += self.factor
        return [self.activity(self.name("task"))]

    def activity(self, name, **options):
        if self.random.random() < self.listening_share:
            options |= self.listen("start", "end", *TASK_EVENTS)
            return user_task(name, native=True, assignment={"assignee": "ada"}, **options)
        return service_task(name, "work", **options, **self.listen("start", "end"))

    def wait(self, depth):
        kind = self.random.randrange(5)
        if kind == 0:
            return [receive_task(self.name("receive"), message("news", "=key"))]
        event = [timer("PT2S"), message("news", "=key"), signal("alarm"), condition("=open")][kind - 1]
        return [catch(self.name("wait"), event, **self.listen("start", "end"))]

    def fork(self, depth):
        fork, join = parallel(self.name("fork")), parallel(self.name("join"), **self.listen("start"))
        main = self.parts(depth)
        self.side_paths.append([fork.id, *self.parts(depth), join.id])
        return [fork, *main, join]

    def choice(self, depth):
        """Take the first way or the default flow."""
        is_first = self.random.random() < 0.5
        other = self.name("other")
        choice, merge = exclusive(self.name("choice"), default=other), exclusive(self.name("merge"))
        main = self.counted(is_first, depth)
        self.side_paths.append([choice.id, flow(other), *self.counted(not is_first, depth), merge.id])
        return [choice, when("=yes" if is_first else "=no"), *main, merge]

    def selection(self, depth):
        """Take two of three ways."""
        choice, merge = inclusive(self.name("select")), inclusive(self.name("gather"), **self.listen("start"))
        main = self.parts(depth)
        self.side_paths.append([choice.id, when("=count(many) = 3"), *self.parts(depth), merge.id])
        self.side_paths.append([choice.id, when("=no"), *self.counted(False, depth), merge.id])
        return [choice, when("=yes"), *main, merge]

    def counted(self, is_taken, depth):
        """Return parts whose jobs count only if a token comes there."""
        factor, self.factor = self.factor, self.factor if is_taken else 0
        parts = self.parts(depth)
        self.factor = factor
        return parts

    def scope(self, depth):
        inputs = self.random.choice([{}, {"own": "=key"}])
        return [
            subprocess(self.name("scope"), *self.scope_content(depth), inputs=inputs, **self.listen("start", "end"))
        ]

    def repetition(self, depth):
        repeated = loop("=many", item="item", results="all", result="=item", sequential=self.random.random() < 0.5)
        listeners = self.listen("beforeAll")["listeners"]
        self.factor *= 3
        listeners |= self.listen("start", "end")["listeners"]
        scope = subprocess(self.name("repeat"), *self.scope_content(depth), loop=repeated, listeners=listeners)
        self.factor //= 3
        return [scope]

    def called_process(self, depth):
        self.jobs += self.factor
        return [call(self.name("call"), "called", **self.listen("start", "end"))]

    def improvised(self, depth, *others, **options):
        """Run the first flow of an ad hoc subprocess once or twice, and the others up to twice."""
        outer, self.side_paths = self.side_paths, []
        factor, flows, chosen = self.factor, [], []
        self.side_paths.append([service_task(self.name("spare"), "work")])
        for _ in range(self.random.randint(1, 3)):
            times = self.random.randint(0 if flows else 1, 2)
            self.factor = factor * times
            flows.append(self.parts(depth))
            chosen += [flows[-1][0].id] * times
        content, self.side_paths, self.factor = [*flows, *self.side_paths, *others], outer, factor
        options |= self.random.choice([{}, {"results": "outcomes", "result": "=outcome"}])
        active = None if "worker" in options else f"={json.dumps(chosen)}"
        return [ad_hoc(self.name("improvise"), *content, active=active, **options, **self.listen("start", "end"))]

    # What interrupts: in a subprocess of its own, so that no join waits for a token that is gone ---------------------

    def random_events(self):
        """Return events with whether they interrupt."""
        events = [timer("PT2S"), message("surprise", "=key"), signal("surprise"), escalation("E")]
        events += [condition("=new > 3", events=self.random.choice([None, "update"])), condition("=done or news = 1")]
        chosen = self.random.sample(events, self.random.randint(1, 2))
        return [(event, self.random.random() < 0.5) for event in chosen] + [(error("E"), True)]

    def guarded(self, depth):
        activity = self.name("guarded")
        repeated = self.random.choice(["", loop("=many", until="=loopCounter > 1")])
        if self.random.random() < 0.5:
            inner = self.activity(activity, loop=repeated)
        else:
            inner = subprocess(activity, *self.scope_content(depth))
        path = [start(self.name("start")), inner, end(self.name("end"))]
        for event, interrupting in self.random_events():
            reaction = service_task(self.name("react"), "work")
            first = boundary(self.name("event"), activity, event, interrupting, **self.listen("end"))
            path.append([first, reaction, end(self.name("end"))])
        return [subprocess(self.name("scope"), *path)]

    def interruptible(self, depth):
        return [subprocess(self.name("scope"), *self.scope_content(depth), *self.event_subprocesses())]

    def event_subprocesses(self):
        content = []
        for event, interrupting in self.random_events():
            first = start(self.name("start"), event, interrupting)
            reaction = service_task(self.name("react"), "work")
            path = first, reaction, end(self.name("end"))
            content.append([event_subprocess(self.name("events"), *path, **self.listen("start", "end"))])
        return content

    def cut_short(self, depth):
        until = self.random.choice([None, "=done or open", "=true"])
        cancels = self.random.random() < 0.5
        return self.improvised(depth, *self.event_subprocesses(), until=until, cancelRemainingInstances=cancels)

    def delegated(self, depth):
        return self.improvised(depth, *self.event_subprocesses(), worker="work")

    def race(self, depth):
        gateway, merge = event_gateway(self.name("race")), exclusive(self.name("merge"))
        late = catch(self.name("late"), self.random.choice([timer("PT2S"), condition("=new > 3")]))
        self.side_paths.append([gateway.id, late, *self.parts(depth), merge.id])
        return [gateway, catch(self.name("early"), message("news", "=key"), **self.listen("start", "end")), merge]

    def undone(self, depth):
        parts = []
        for _ in range(2):
            activity, handler = self.name("done"), self.activity(self.name("undo"), undoes=True)
            repeated = self.random.choice(["", loop("=many")])
            parts += [self.activity(activity, loop=repeated)]
            self.side_paths += [[handler], [boundary(self.name("undoing"), activity, compensation(), undo=handler.id)]]
        return [*parts, throw(self.name("regret"), compensation())]

    def terminated(self, depth):
        fork = parallel(self.name("fork"))
        content = [start(self.name("start")), fork, *self.simple(), end(self.name("end"))]
        content.append([fork.id, *self.simple(), end(self.name("stop"), terminate())])
        return [subprocess(self.name("scope"), *content)]

    def failing(self, depth):
        inner = subprocess(self.name("failing"), *self.scope_content(depth, end(self.name("fail"), error("E"))))
        path = [start(self.name("start")), inner, end(self.name("end"))]
        path.append([boundary(self.name("event"), inner.id, error()), end(self.name("end"))])
        return [subprocess(self.name("scope"), *path)]

    def escalated(self, depth):
        return [throw(self.name("escalate"), escalation("E"))]

    def simple(self):
        return self.random.choice([self.task, self.wait])(0)
