"""A model of the lease and fencing protocol, small enough to explore exhaustively. Pure.

It has one cluster row, its region, its messages, and a few workers that may crash, stall or be superseded at any point.
Time is nondeterministic: a row may become due, and a lease may expire, at the worst moment. Fencing tokens and claim
numbers are only compared, so states that differ only in their absolute values are merged.

`Rules()` describes the product. Disabling a rule models a possible bug. The model maps to the code as follows:

- claim: `sql._CLAIM`
- record: `sql._RELEASE_LEASE`
- accepting a change: `services.operations.make_due`
- enqueue: `sql.ENQUEUE`
- the pending flag: `workqueue.notify_once` and `workqueue.clear_pending`
- the fence: `ClusterBackend`'s guarantee about `fencing_token`
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import IntEnum
from functools import cache
from typing import NamedTuple


class Desired(IntEnum):
    """The desired state: one engine, no engine, or a deleted cluster that is never reconciled again."""

    RUNNING = 0
    SUSPENDED = 1
    DELETED = 2


class Due(IntEnum):
    """When the row is next due. `LATER` and `LEASE_END` become claimable as time passes."""

    NEVER = 0
    LATER = 1
    LEASE_END = 2
    NOW = 3


class Lease(IntEnum):
    """The state of the row's lease."""

    FREE = 0
    HELD = 1
    EXPIRED = 2


class Stage(IntEnum):
    """A worker's position in a reconciliation. Between any two, it can crash, stall or interleave with others."""

    IDLE = 0
    POLLING = 1
    CLAIMED = 2
    OBSERVED = 3
    CHECKED = 4
    ACTED = 5
    LEAVING = 6


class Worker(NamedTuple):
    """A worker's local state. `is_current` means that no change was accepted since its claim."""

    stage: Stage = Stage.IDLE
    token: int = 0
    claim: int = 0
    desired: Desired = Desired.RUNNING
    is_current: bool = False
    saw_engine: bool = False
    was_refused: bool = False
    has_acted: bool = False

    @property
    def saw_desired_state(self) -> bool:
        """Whether its observation matches the desired state. For a deleted cluster, it then soft-deletes the row."""
        return self.saw_engine == (self.desired is Desired.RUNNING)


class State(NamedTuple):
    """The whole system. `claims`, `acted` and `recorded` exist only to check invariants; no rule may read them."""

    due: Due = Due.NOW
    lease: Lease = Lease.FREE
    token: int = 1
    desired: Desired = Desired.RUNNING
    is_deleted: bool = False
    is_done: bool = False
    engines: int = 0
    fence: int = 0
    messages: int = 0
    is_pending: bool = False
    has_watch_event: bool = False
    workers: tuple[Worker, ...] = (Worker(), Worker())
    changes_left: int = 1
    crashes_left: int = 1
    claims: int = 0
    acted: int = 0
    recorded: int = 0
    broken: str = ""

    @property
    def is_due(self) -> bool:
        """Whether the row is due. A claimed row becomes due at the moment its lease expires."""
        return self.due is Due.NOW or (self.due is Due.LEASE_END and self.lease is Lease.EXPIRED)

    @property
    def is_claimable(self) -> bool:
        """The claim's condition."""
        return self.is_due and self.lease is not Lease.HELD and not self.is_deleted

    @property
    def has_converged(self) -> bool:
        """Whether the engine is as desired, the operation is completed, and the watch has no event pending."""
        is_as_desired = self.engines == int(self.desired is Desired.RUNNING) and self.is_deleted == (
            self.desired is Desired.DELETED
        )
        return self.is_done and is_as_desired and not self.has_watch_event


@dataclass(frozen=True)
class Rules:
    """The protocol's design choices. Without a broker, a worker may poll at any time, as after a late message."""

    has_broker: bool = False
    has_fence: bool = True
    checks_fence_under_lock: bool = True
    checks_engine_under_lock: bool = True
    claim_raises_token: bool = True
    claim_sets_due_time: bool = True
    record_checks_token: bool = True
    record_keeps_enqueue: bool = True
    record_keeps_overdue: bool = True
    clears_flag_before_poll: bool = True
    deletion_raises_fence: bool = True


class Step(NamedTuple):
    """A transition: its actor, whether it is a fault, and the resulting state."""

    actor: str
    is_fault: bool
    after: State


MAX_MESSAGES = 2


def steps(state: State, rules: Rules) -> Iterator[Step]:
    """Yield all possible transitions."""
    yield from _environment_steps(state, rules)
    if rules.has_broker:
        yield from _message_steps(state)
    for index, worker in enumerate(state.workers):
        if worker.stage is not Stage.IDLE:
            yield Step(f"worker {index}", True, _with_worker(state, index, Worker()))  # the worker crashes
        for actor, after in _worker_steps(state, index, worker, rules):
            yield Step(actor, False, after)


# --- The environment: changes, crashes, time ---


def _environment_steps(state: State, rules: Rules) -> Iterator[Step]:
    if state.changes_left and not state.is_deleted:
        for desired in Desired:
            if desired is not state.desired:
                yield Step("person", True, _accept(state, desired, rules))
    if state.crashes_left and state.engines:
        crashed = state._replace(engines=state.engines - 1, crashes_left=state.crashes_left - 1, has_watch_event=True)
        yield Step("engine", True, crashed)
    if state.has_watch_event:
        yield Step("watch", False, _enqueue(state._replace(has_watch_event=False), rules))
    if state.due is Due.LATER:
        yield Step("time", False, state._replace(due=Due.NOW))
    if state.lease is Lease.HELD:
        is_stalled = any(w.stage > Stage.POLLING and w.token == state.token for w in state.workers)
        yield Step("time", is_stalled, state._replace(lease=Lease.EXPIRED))


def _accept(state: State, desired: Desired, rules: Rules) -> State:
    workers = tuple(worker._replace(is_current=False) for worker in state.workers)
    changed = state._replace(
        desired=desired,
        is_done=False,
        changes_left=state.changes_left - 1,
        due=Due.NOW,
        token=state.token + 1,
        lease=Lease.FREE,
        workers=workers,
    )
    return _notify(changed, rules)


def _enqueue(state: State, rules: Rules) -> State:
    """Set the due time to now, unless it is earlier. The end of an expired lease is earlier."""
    if state.is_deleted:
        return state
    return _notify(state if state.is_due else state._replace(due=Due.NOW), rules)


# --- Messages ---


def _notify(state: State, rules: Rules) -> State:
    if state.is_pending or not rules.has_broker:
        return state
    return state._replace(is_pending=True, messages=min(MAX_MESSAGES, state.messages + 1))


def _message_steps(state: State) -> Iterator[Step]:
    if state.messages:
        yield Step("broker", True, state._replace(messages=state.messages - 1))
        if state.messages < MAX_MESSAGES:
            yield Step("broker", True, state._replace(messages=state.messages + 1))
    if state.is_pending:
        yield Step("flag", True, state._replace(is_pending=False))  # the flag may expire at any time


# --- Workers ---


def _worker_steps(state: State, index: int, worker: Worker, rules: Rules) -> Iterator[tuple[str, State]]:
    actor = f"worker {index}"
    match worker.stage:
        case Stage.IDLE:
            if not rules.has_broker:
                yield (
                    "clock" if state.is_claimable else "late message",
                    _with_worker(state, index, Worker(Stage.POLLING)),
                )
                return
            if state.messages:
                flag = state.is_pending and not rules.clears_flag_before_poll
                received = state._replace(messages=state.messages - 1, is_pending=flag)
                yield actor, _with_worker(received, index, Worker(Stage.POLLING))
            if state.is_claimable:
                yield "clock", _with_worker(state, index, Worker(Stage.POLLING))
        case Stage.POLLING:
            yield actor, _claim(state, index, rules)
        case Stage.CLAIMED:
            observed = worker._replace(stage=Stage.OBSERVED, saw_engine=state.engines > 0)
            yield actor, _with_worker(state, index, observed)
        case Stage.OBSERVED:
            yield actor, _plan(state, index, worker, rules)
        case Stage.CHECKED:
            yield actor, _act(state, index, worker, rules)
        case Stage.ACTED:
            yield actor, _record(state, index, worker, rules)
        case Stage.LEAVING:
            yield actor, _with_worker(state._replace(is_pending=False), index, Worker())


def _claim(state: State, index: int, rules: Rules) -> State:
    if not state.is_claimable:
        return _with_worker(state, index, Worker(Stage.IDLE if rules.clears_flag_before_poll else Stage.LEAVING))
    token = state.token + 1 if rules.claim_raises_token else state.token
    claimed = state._replace(
        token=token,
        lease=Lease.HELD,
        due=Due.LEASE_END if rules.claim_sets_due_time else Due.NEVER,
        claims=state.claims + 1,
    )
    worker = Worker(Stage.CLAIMED, token, claimed.claims, state.desired, is_current=True)
    return _with_worker(claimed, index, worker)


def _plan(state: State, index: int, worker: Worker, rules: Rules) -> State:
    """Plan from the observation, then act. Acting is atomic unless the fence is checked outside the lock."""
    if worker.saw_desired_state and not (worker.desired is Desired.DELETED and rules.deletion_raises_fence):
        return _with_worker(state, index, worker._replace(stage=Stage.ACTED))
    if not rules.has_fence or rules.checks_fence_under_lock:
        return _act(state, index, worker, rules)
    if worker.token < state.fence:
        return _with_worker(state, index, worker._replace(stage=Stage.ACTED, was_refused=True))
    return _with_worker(state._replace(fence=worker.token), index, worker._replace(stage=Stage.CHECKED))


def _act(state: State, index: int, worker: Worker, rules: Rules) -> State:
    if rules.has_fence and rules.checks_fence_under_lock:
        if worker.token < state.fence:
            return _with_worker(state, index, worker._replace(stage=Stage.ACTED, was_refused=True))
        state = state._replace(fence=worker.token)
    if worker.claim < state.acted:
        state = state._replace(broken="an older claim acted after a newer one")
    engines = state.engines
    if worker.desired is not Desired.RUNNING:
        engines = 0
    elif not engines or not rules.checks_engine_under_lock:
        engines += 1
    if engines > 1:
        state = state._replace(broken="two engines")
    if engines and state.is_deleted:
        state = state._replace(broken="an engine of a cluster that is gone")
    acted = state._replace(
        engines=engines,
        acted=max(worker.claim, state.acted),
        # A running watch sees every change, whatever caused it.
        has_watch_event=state.has_watch_event or engines != state.engines,
    )
    return _with_worker(acted, index, worker._replace(stage=Stage.ACTED, has_acted=not worker.saw_desired_state))


def _record(state: State, index: int, worker: Worker, rules: Rules) -> State:
    """Release the lease and poll again. A worker continues until nothing is due."""
    polling = Worker(Stage.POLLING)
    if rules.record_checks_token and worker.token != state.token:
        return _with_worker(state, index, polling)
    if worker.claim < state.recorded or worker.token != state.token:
        state = state._replace(broken="a result of an older claim was recorded")
    is_finished = not worker.has_acted and not worker.was_refused
    # Once the lease has expired, the row is already due, so enqueuing leaves no trace.
    is_enqueued = rules.record_keeps_enqueue and (state.is_due if rules.record_keeps_overdue else state.due is Due.NOW)
    is_deleted = is_finished and worker.desired is Desired.DELETED
    recorded = state._replace(
        due=Due.NEVER if is_deleted else Due.NOW if is_enqueued else Due.NEVER if is_finished else Due.LATER,
        lease=Lease.FREE,
        is_deleted=state.is_deleted or is_deleted,
        is_done=state.is_done or (is_finished and worker.is_current),
        has_watch_event=state.has_watch_event and not is_deleted,
        recorded=max(worker.claim, state.recorded),
    )
    return _with_worker(recorded, index, polling)


def _with_worker(state: State, index: int, worker: Worker) -> State:
    workers = (*state.workers[:index], worker, *state.workers[index + 1 :])
    return _canonical(state, workers)


def _canonical(state: State, workers: tuple[Worker, ...]) -> State:
    """Sort the workers and minimize the numbers, because neither order nor magnitude matters."""
    return state._replace(**_renumbered(workers, state.token, state.fence, state.claims, state.acted, state.recorded))


@cache  # millions of steps share few distinct arguments
def _renumbered(workers: tuple[Worker, ...], token: int, fence: int, claims: int, acted: int, recorded: int) -> dict:
    token_rank = sorted({0, token, fence, *(worker.token for worker in workers)}).index
    claim_rank = sorted({0, claims, acted, recorded, *(worker.claim for worker in workers)}).index
    ranked = (worker._replace(token=token_rank(worker.token), claim=claim_rank(worker.claim)) for worker in workers)
    return {
        "workers": tuple(sorted(ranked)),
        "token": token_rank(token),
        "fence": token_rank(fence),
        "claims": claim_rank(claims),
        "acted": claim_rank(acted),
        "recorded": claim_rank(recorded),
    }


# --- Exploring ---


@dataclass
class StateGraph:
    """All reachable states and their transitions.

    Attributes:
        steps: the transitions from each state. A broken state has none.
        came_from: the state from which each state was first reached.
    """

    steps: dict[State, list[Step]]
    came_from: dict[State, State | None]

    def path_to(self, state: State) -> list[State]:
        """Return a shortest path to the state."""
        path = [state]
        while (before := self.came_from[path[-1]]) is not None:
            path.append(before)
        return path[::-1]

    def broken(self) -> State | None:
        """Return a nearest state that violates an invariant."""
        return next((state for state in self.came_from if state.broken), None)


def explore(
    start: State, rules: Rules, *, allows: Callable[[Step], bool] = lambda _: True, is_exhaustive: bool = True
) -> StateGraph:
    """Search breadth-first along the allowed steps. Unless `is_exhaustive`, stop at the first broken state."""
    start = _canonical(start, start.workers)
    graph = StateGraph({}, {start: None})
    # One object for each state, not for each step that leads there: less memory, and quicker to compare.
    known = {start: start}
    frontier = [start]
    while frontier and (is_exhaustive or not any(state.broken for state in frontier)):
        next_frontier: list[State] = []
        for state in frontier:
            graph.steps[state] = possible = []
            for step in () if state.broken else filter(allows, steps(state, rules)):
                if (after := known.get(step.after)) is None:
                    known[step.after] = after = step.after
                    graph.came_from[after] = state
                    next_frontier.append(after)
                possible.append(Step(step.actor, step.is_fault, after))
        frontier = next_frontier
    return graph


def cannot_converge(explored: StateGraph) -> list[State]:
    """Return the states from which no path leads to convergence."""
    before: dict[State, list[State]] = {}
    for state, after in explored.steps.items():
        for step in after:
            before.setdefault(step.after, []).append(state)
    reached = {state for state in explored.steps if state.has_converged}
    waiting = list(reached)
    while waiting:
        for state in before.get(waiting.pop(), ()):
            if state not in reached:
                reached.add(state)
                waiting.append(state)
    return [state for state in explored.steps if state not in reached and not state.broken]


def may_never_converge(explored: StateGraph) -> State | None:
    """Return a state from which a fair schedule without further faults loops or stops without converging.

    In a fair schedule, an actor that is always enabled eventually acts. A cycle can therefore repeat forever only if
    every actor either acts in it or is blocked somewhere on it.
    """
    graph = {
        state: [step for step in after if not step.is_fault]
        for state, after in explored.steps.items()
        if not state.has_converged and not state.broken
    }
    for component in _components(graph):
        inside = [(step.actor, step.after in component) for state in component for step in graph[state]]
        if len(component) == 1 and not any(stays for _, stays in inside):
            (state,) = component
            if not graph[state]:
                return state
            continue
        actors = {actor for actor, _ in inside}
        acting = {actor for actor, stays in inside if stays}
        blocked = {actor for actor in actors if any(actor not in {s.actor for s in graph[q]} for q in component)}
        if actors <= acting | blocked:
            return next(iter(component))
    return None


def _components(graph: dict[State, list[Step]]) -> Iterator[set[State]]:
    """Yield the strongly connected components by Tarjan's algorithm, without recursion."""
    index: dict[State, int] = {}
    low: dict[State, int] = {}
    stack: list[State] = []
    on_stack: set[State] = set()
    for root in graph:
        if root in index:
            continue
        work = [(root, iter(graph[root]))]
        index[root] = low[root] = len(index)
        stack.append(root)
        on_stack.add(root)
        while work:
            state, rest = work[-1]
            for step in rest:
                after = step.after
                if after not in graph:
                    continue
                if after not in index:
                    index[after] = low[after] = len(index)
                    stack.append(after)
                    on_stack.add(after)
                    work.append((after, iter(graph[after])))
                    break
                if after in on_stack:
                    low[state] = min(low[state], index[after])
            else:
                work.pop()
                if work:
                    low[work[-1][0]] = min(low[work[-1][0]], low[state])
                if low[state] == index[state]:
                    component: set[State] = set()
                    while True:
                        member = stack.pop()
                        on_stack.discard(member)
                        component.add(member)
                        if member == state:
                            break
                    yield component
