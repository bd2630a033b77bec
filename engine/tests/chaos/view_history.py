"""What the view's clients and receivers were told, and the check of that against the lists in the end."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple

from tests.chaos.history import Outcome

PAUSE_GOAL_SECONDS = 15


class Change(NamedTuple):
    """One attempt to rename a setting. It has `If-Match`, so an acknowledgement confirms the old name too."""

    setting: str
    old: str
    new: str
    outcome: Outcome


@dataclass
class ViewHistory:
    """An item is an event or an instance.

    Attributes:
        acknowledged: the ids of the `events`, the keys of the `completed` instances, and the `incidents`' messages.
        seen: the list, the id and the content of each item that a client has read during the faults.
        alerts: the incident's message and the ids of each alert that has reached the webhook.
        exported: the instance's key and the ids of each completion that the export has sent.
    """

    acknowledged: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    changes: list[Change] = field(default_factory=list)
    seen: set[tuple[str, str, str]] = field(default_factory=set)
    alerts: list[tuple[str, tuple]] = field(default_factory=list)
    exported: list[tuple[str, tuple]] = field(default_factory=list)


def find_view_violations(history, lists):
    """Return a sentence for each broken promise. Each list has pairs of an id and its content."""
    # An instance must be exported even if its client has not learned of it.
    completed = {*history.acknowledged["completed"], *dict(lists["completed"])}
    return [
        *_check_list(history, "events", lists["events"]),
        *_check_list(history, "completed", lists["completed"]),
        *_check_settings(history.changes, dict(lists["settings"])),
        *_check_deliveries("webhook", history.acknowledged["incidents"], history.alerts),
        *_check_deliveries("export", completed, history.exported),
    ]


def _check_list(history, name, items):
    contents = dict(items)
    lost = set(history.acknowledged[name]) - contents.keys()
    yield from (f"{name}: {key} was acknowledged, but is lost." for key in sorted(lost))
    for key, count in Counter(key for key, _ in items).items():
        if count > 1:
            yield f"{name}: {key} is listed {count} times."
    for listed_in, key, content in sorted(history.seen):
        if listed_in == name and key not in lost and contents.get(key) != content:
            yield f"{name}: {key} was listed as {content}, but is {contents.get(key, 'gone')}."


def _check_settings(changes, final):
    """A setting has its last acknowledged name or a later attempt's, before each change and in the end."""
    allowed = {}
    for setting, old, new, outcome in changes:
        names = allowed.setdefault(setting, [old])
        if outcome is Outcome.DONE:
            if old not in names:
                yield f"{setting} was {old} before it became {new}, instead of one of {names}."
            allowed[setting] = [new]
        elif outcome is Outcome.UNKNOWN:
            names.append(new)
    for setting, names in allowed.items():
        if final.get(setting) not in names:
            yield f"{setting} is {final.get(setting, 'gone')}, instead of one of {names}."


def _check_deliveries(receiver, expected, delivered):
    """A receiver that drops repeated ids must be left with each message once."""
    ids, subjects = defaultdict(set), defaultdict(set)
    for subject, message_id in delivered:
        ids[subject].add(message_id)
        subjects[message_id].add(subject)
    yield from (f"{it} has not reached the {receiver}." for it in sorted(set(expected) - ids.keys()))
    yield from (f"{key} has reached the {receiver} as {sorted(it)}." for key, it in ids.items() if len(it) > 1)
    yield from (f"{sorted(it)} share the id {key} at the {receiver}." for key, it in subjects.items() if len(it) > 1)


def compare_restored(before, after):
    """Yield a sentence for each list that a restore has changed."""
    for name, items in before.items():
        if items != after[name]:
            examples = sorted(set(items) ^ set(after[name]))[:2]
            yield f"{name}: the restore has made {len(after[name])} items of {len(items)}. These differ: {examples}"


def describe_pause(what, answered_at, outages):
    """Describe the longest time without an answer while one node was lost."""
    longest = max(
        later - earlier
        for began, ended in outages
        for earlier, later in pairwise([began, *(it for it in answered_at if began < it < ended), ended])
    )
    verdict = "met" if longest <= PAUSE_GOAL_SECONDS else f"missed by {longest - PAUSE_GOAL_SECONDS:.1f} s"
    return f"longest pause of {what} after the loss of a node: {longest:.1f} s; goal {PAUSE_GOAL_SECONDS} s: {verdict}"
