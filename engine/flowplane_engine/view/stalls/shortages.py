"""Reports a shortage of memory or disk, or of room for messages or documents, and names what uses it."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.tables.start_keys import RECORD
from flowplane_engine.protocol.messages import ATTACHMENT_QUOTA, KEY_ROOM, MESSAGE_QUOTA
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import MessageUse, ProcessUse, Progress, ResourceUse

_NAMED: Final = 3
# Of the largest use. Freeing a smaller one would not help.
_NAMED_SHARE: Final = 0.01
_MAX_NAME_LENGTH: Final = 100
# The subject, summary and effect of each. A worse one comes later, and continues the same alert.
_SHORTAGES: Final = {
    "memory_low": ("memory", "Memory is nearly full", "New instances and deployments are rejected."),
    "memory_full": ("memory", "Memory is full", "New instances and deployments are rejected, and timers wait."),
    KEY_ROOM: (
        "disk",
        "The disk has little room left for idempotency keys",
        "When it is used up, new instances and deployments are rejected.",
    ),
    "disk_low": ("disk", "The disk of node {} is nearly full", "It rejects new instances and deployments."),
    "disk_full": ("disk", "The disk of node {} is full", "It rejects all commands."),
    ATTACHMENT_QUOTA: ("documents", "The quota for documents is nearly used up", "Uploads beyond it are rejected."),
    MESSAGE_QUOTA: (
        "messages",
        "The quota for messages is nearly used up",
        "Messages that nobody waits for are rejected.",
    ),
}


class Shortages:
    """Remembers since when the nodes have reported each."""

    def __init__(self) -> None:
        self._since: dict[str, int] = {}

    def find(self, progress: Progress) -> list[Stall]:
        """Return a stall for each resource that is short."""
        stalls = {}
        for name, (subject, summary, effect) in _SHORTAGES.items():
            if name in progress.shortages and (use := progress.use) is not None:
                users = sorted(_list_users(use, subject), reverse=True)
                named = [it for it in users[:_NAMED] if it[0] >= _NAMED_SHARE * users[0][0]]
                largest = "; ".join(f"{text} ({_describe_size(size)})" for size, text, _ in named)
                explanation = (
                    f"{effect} {_describe_files(use) if subject == 'disk' else ''}The most is taken by: {largest}."
                )
                advice = users[0][2] if users else ""
                advice += " Or raise the quota." if name.endswith("quota") else " Or give the cluster a larger size."
                title = summary.format(
                    ", ".join(str(progress.cells.first_node + it) for it in progress.shortages[name])
                )
                since = self._since.get(subject, progress.now)
                stalls[subject] = Stall(Reason.SHORTAGE, title, explanation, advice, 0, since, subject)
        self._since = {subject: stall.since for subject, stall in stalls.items()}
        return list(stalls.values())


def _list_users(use: ResourceUse, subject: str) -> list[tuple[int, str, str]]:
    advice = "Delete the documents that nobody needs, and give new ones an expiry."
    attachments = [(use.documents_size, count_of(use.document_count, "document"), advice)]
    if subject == "documents":
        return attachments
    if subject == "messages":
        others = []
    else:
        others = _list_others(use, subject)
    if subject == "disk" and (keys := use.idempotency_key_count):
        advice = "Keys expire after a day. Until then, start fewer instances with one."
        others.append((keys * RECORD.size, count_of(keys, "idempotency key"), advice))
    return _list_messages(use, subject) + others + (attachments if subject == "disk" and use.document_count else [])


def _measure(use: MessageUse | ProcessUse, subject: str) -> int:
    if subject == "memory":
        return use.size - use.paged_size
    return use.size


def _list_messages(use: ResourceUse, subject: str) -> list[tuple[int, str, str]]:
    advice = "Delete the messages that nobody needs, and correct their name or shorten their time to live."
    return [
        (_measure(it, subject), f"{count_of(it.count, 'message')} named “{it.name[:_MAX_NAME_LENGTH]}”", advice)
        for it in use.messages
    ]


def _list_others(use: ResourceUse, subject: str) -> list[tuple[int, str, str]]:
    models = f"{count_of(use.version_count, 'deployed version')} of models"
    return [
        *(
            (
                _measure(it, subject),
                f"{count_of(it.count, 'instance')} of “{it.process_id[:_MAX_NAME_LENGTH]}”",
                _advise(it),
            )
            for it in use.processes
            if it.count
        ),
        (use.models_size, models, "Delete the versions that nobody needs."),
    ]


def _advise(use: ProcessUse) -> str:
    if use.stopped_count:
        return "Cancel the instances that were stopped at a limit."
    if use.is_paused:
        return "Resume the process, or cancel the instances that nobody needs."
    return "Let these instances finish, or cancel those that nobody needs."


def _describe_files(use: ResourceUse) -> str:
    files = ", ".join(f"{kind} {_describe_size(size)}" for kind, size in use.disk_sizes.items())
    free = _describe_size(use.disk_free_size)
    return f"The history’s node has {free} free, and stores: {files}. Log and snapshots grow with the state. "


def _describe_size(size: int) -> str:
    return f"{size / 2**20:,.1f} MB"
