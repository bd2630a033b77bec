"""What clients asked and were told, and the check of that against what the cluster has in the end."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import combinations

LOCK_SECONDS = 5.0
# Nodes read the time in whole milliseconds, and learn it from each other.
_CLOCK_TOLERANCE_SECONDS = 0.05
# A restore to a time just after the beginning of a chain has all commands up to that chain's pause.
RESTORE_TOLERANCE_SECONDS = 5.0


class Outcome(StrEnum):
    DONE = "done"
    # The cluster has said that it did nothing.
    REFUSED = "refused"
    # It has said that the job is completed, or that it has the message already.
    DONE_BEFORE = "done before"
    UNKNOWN = "unknown"


@dataclass(frozen=True)
class Operation:
    """One attempt at a command. Times are the clients' own, in seconds.

    Attributes:
        kind: start, activate, complete or publish.
        name: unique to the attempt, and written into the instance. The attempts at one message share its name,
            and so do the starts with one idempotency key.
        key: of the instance that was started, or of the job.
    """

    kind: str
    order: str
    name: str
    began: float
    ended: float
    outcome: Outcome
    key: int = 0


@dataclass(frozen=True)
class FinalOrder:
    """An instance in the end, with the completions and the messages that have taken effect in it."""

    key: int
    order: str
    payments: list[str]
    notes: list[str]


@dataclass
class History:
    operations: list[Operation] = field(default_factory=list)

    def count(self, kind):
        done = [it for it in list(self.operations) if it.kind == kind and it.outcome is Outcome.DONE]
        return len({it.name for it in done} if kind == "start" else done)

    def undo_after(self, moment):
        """Note a restore to this time. Earlier commands keep their effects, and later ones must have none."""
        kept = []
        for operation in self.operations:
            if operation.ended < moment - _CLOCK_TOLERANCE_SECONDS:
                kept.append(operation)
            elif operation.kind != "activate":
                is_undone = operation.outcome is Outcome.REFUSED or operation.began > moment + RESTORE_TOLERANCE_SECONDS
                kept.append(replace(operation, outcome=Outcome.REFUSED if is_undone else Outcome.UNKNOWN))
        self.operations = kept

    def group(self, kind, attribute):
        groups = defaultdict(list)
        for operation in self.operations:
            if operation.kind == kind:
                groups[getattr(operation, attribute)].append(operation)
        return groups


def find_violations(history, orders, counts):
    """Return a sentence for each broken promise. `counts` has each node's number of started instances."""
    violations = [
        *_check_effects(history.group("start", "name"), [(it.order, it.order) for it in orders]),
        *_check_effects(history.group("complete", "name"), [(name, it.order) for it in orders for name in it.payments]),
        *_check_effects(history.group("publish", "name"), [(name, it.order) for it in orders for name in it.notes]),
        *_check_keys(history, orders),
        *_check_jobs(history),
    ]
    violations += [f"{it.order} was paid {len(it.payments)} times." for it in orders if len(it.payments) != 1]
    if set(counts) != {len(orders)}:
        violations.append(f"The nodes count {counts} started instances, but there are {len(orders)}.")
    return violations


def _check_effects(attempts_by_name, effects):
    """An acknowledged command has one effect, a refused one has none, and one with an unknown outcome has either."""
    counts = Counter(name for name, _ in effects)
    for name, order in effects:
        if not any(it.order == order for it in attempts_by_name.get(name, ())):
            yield f"{name} took effect in {order}, for which no client has sent it."
    for name, attempts in attempts_by_name.items():
        outcomes = Counter(it.outcome for it in attempts)
        # For a job, "done before" speaks of another attempt, which has another name.
        is_promised = outcomes[Outcome.DONE] or (attempts[0].kind == "publish" and outcomes[Outcome.DONE_BEFORE])
        # A repeated start is acknowledged again, and `_check_keys` compares the instances.
        if counts[name] > 1 or (outcomes[Outcome.DONE] > 1 and attempts[0].kind != "start"):
            yield f"{name} took effect {counts[name]} times, and was acknowledged {outcomes[Outcome.DONE]} times."
        elif is_promised and not counts[name]:
            yield f"{name} was acknowledged, but is lost."
        elif counts[name] and not outcomes[Outcome.DONE] and not outcomes[Outcome.UNKNOWN]:
            yield f"{name} was refused, but took effect."


def _check_keys(history, orders):
    keys = {it.order: it.key for it in orders}
    for start in (it for it in history.operations if it.kind == "start"):
        if start.outcome is Outcome.DONE and keys.get(start.order, start.key) != start.key:
            yield f"{start.order} was started as {start.key}, but is {keys[start.order]}."
    for key, activations in history.group("activate", "key").items():
        if len(owners := {it.order for it in activations}) > 1:
            yield f"The key {key} was given to jobs of {sorted(owners)}."
    for order, activations in history.group("activate", "order").items():
        if len(jobs := {it.key for it in activations}) > 1:
            yield f"{order} had the jobs {sorted(jobs)} for one task."


def _check_jobs(history):
    """A command takes effect at some time between its call and its response. Only what no such times allow counts."""
    completions_by_job = history.group("complete", "key")
    lock = LOCK_SECONDS - _CLOCK_TOLERANCE_SECONDS
    for key, activations in history.group("activate", "key").items():
        for one, other in combinations(activations, 2):
            if other.ended < one.began + lock and one.ended < other.began + lock:
                yield f"Job {key} was given to two workers within its lock, at {one.ended:.2f} and {other.ended:.2f}."
        completions = completions_by_job[key]
        effective = [it for it in completions if it.outcome in (Outcome.DONE, Outcome.UNKNOWN)]
        for completion in completions:
            if completion.outcome is Outcome.DONE_BEFORE and not any(it.began < completion.ended for it in effective):
                yield f"Job {key} was gone at {completion.ended:.2f}, before any worker had completed it."
            is_over = completion.outcome in (Outcome.DONE, Outcome.DONE_BEFORE)
            if is_over and any(it.began > completion.ended for it in activations):
                yield f"Job {key} was given to a worker after its completion at {completion.ended:.2f}."
