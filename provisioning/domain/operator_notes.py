"""A stored message has one text for the cluster's team, and may have notes that only operators read. Pure.

A note is part of the text, because messages are joined into longer ones on their way to conditions, steps and backups.
The selectors for teams remove it.
"""

from __future__ import annotations

import re

_NOTE = re.compile(r" ?«For operators: ([^»]*)»?")

# A region words these errors for its operator, with settings, paths and other organizations' use. By error code.
TEAM_TEXTS = {
    "region_unreachable": "The region is not responding as it should. Flowplane keeps trying.",
    "region_changed": "The cluster has just changed in its region. Flowplane keeps trying.",
    "unavailable": "Flowplane is waiting for the region or the engine, and keeps trying.",
    "stalled": "The region cannot do this at present. Ask an operator, who can see the cause.",
    "no_capacity": "The region has no room for this. Deleting another cluster there may help, or ask an operator.",
    "port_taken": "The cluster’s port is in use. The engine starts once an operator has freed it.",
    "release_unavailable": "The region does not have this engine release. Ask an operator for it, or choose another.",
}
STORE_TEXT = "The backup store is not available. Flowplane keeps trying."
DISK_TEXT = "The region’s disk is full or cannot be written. Flowplane keeps trying."
_PROMISE_TO_RETRY = re.compile(r" Flowplane (keeps trying|will retry)\.")


def with_note(text: str, note: str) -> str:
    """Return a team's text, followed by a note for operators."""
    return f"{text} «For operators: {note.replace('»', '>')}»"


def without_notes(message: str) -> str:
    """Return a stored message as the team reads it."""
    return _NOTE.sub("", message)


def with_plain_notes(message: str) -> str:
    """Return a message that only operators read, with its notes as ordinary sentences."""
    return _NOTE.sub(r" \1", message)


def word_error(code: str, message: str) -> str:
    """Return the message to store for an error. A region's own words become a note, unless it has made one itself."""
    return with_note(TEAM_TEXTS[code], message) if code in TEAM_TEXTS and not _NOTE.search(message) else message


def as_final(message: str) -> str:
    """Return the message of a temporary error for an operation that has ended, and so tries no more."""
    message = message.replace(TEAM_TEXTS["unavailable"], "The region or the engine did not respond as it should.")
    return _PROMISE_TO_RETRY.sub("", message)
