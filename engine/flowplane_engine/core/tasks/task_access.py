"""Who may see a user task, and who may work on it. The lists and the commands follow the same rules."""

from __future__ import annotations

import hashlib
import unicodedata
from typing import TYPE_CHECKING, NamedTuple

import msgspec

from flowplane_engine.languages.bpmn.assignments import read_attribute

if TYPE_CHECKING:
    from collections.abc import Sequence


def name_digest(kind: str, name: str) -> str:
    """Return the digest of the name of a `user` or a `group`, ignoring upper and lower case.

    An access token can hold many digests, whereas names may be long. The control plane computes the same digests.
    """
    folded = unicodedata.normalize("NFC", name.strip().lower())
    return f"{kind}:{hashlib.sha256(folded.encode(errors='surrogatepass')).hexdigest()[:32]}"


class TaskPeople(NamedTuple):
    """The digests of a task's assignee and candidates. `assignee` is "" if the task is unassigned."""

    assignee: str
    candidates: frozenset[str]

    @classmethod
    def of(cls, assignee: str | None, groups: Sequence[str], users: Sequence[str]) -> TaskPeople:
        """Return the people with these names."""
        candidates = [*(name_digest("group", name) for name in groups), *(name_digest("user", name) for name in users)]
        return cls(name_digest("user", assignee) if assignee else "", frozenset(candidates))

    @classmethod
    def in_headers(cls, headers: dict[str, str]) -> TaskPeople:
        """Return the people that a job's headers name."""
        return cls.of(*(read_attribute(headers, name) for name in ("assignee", "candidateGroups", "candidateUsers")))


class TaskCaller(msgspec.Struct, frozen=True):
    """A member, or a credential, which has neither address nor digests.

    Attributes:
        address: the member's address, which becomes the assignee of a task that the member claims.
        digests: of the member's verified addresses and groups.
    """

    address: str = ""
    digests: frozenset[str] = frozenset()
    manages_all: bool = False

    def is_assignee(self, task: TaskPeople) -> bool:
        """Return whether the task is the caller's own."""
        return task.assignee in self.digests

    def may_see(self, task: TaskPeople) -> bool:
        """Return whether the caller may see the task.

        Candidates still see a task that is assigned to a colleague. Only managers see a task that names nobody.
        """
        return self.manages_all or self.is_assignee(task) or not self.digests.isdisjoint(task.candidates)

    def may_change(self, task: TaskPeople) -> bool:
        """Return whether the caller may release the task, hand it over, or set its due date and priority."""
        return self.manages_all or self.may_complete(task)

    def may_complete(self, task: TaskPeople) -> bool:
        """Return whether the caller may complete the task.

        A manager must take another person's task over first, so that a page left open cannot undo a hand-over.
        """
        return self.is_assignee(task) or (self.may_see(task) and not (task.assignee and self.digests))
