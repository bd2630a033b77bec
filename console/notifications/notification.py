"""A notification, and the kind of function that finds some."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import TypeAlias
from uuid import NAMESPACE_OID, UUID, uuid5

from tenants.actor import Actor

SHOWN_FOR = timedelta(days=7)


@dataclass(frozen=True, slots=True)
class Notification:
    """One thing to know. No part of it may be workflow state.

    Attributes:
        key: what it is about. It is unread again when its key changes.
        mark: a class of `.state`.
        at: when it happened, or None while it lasts.
    """

    key: str
    title: str
    mark: str
    url: str = ""
    detail: str = ""
    at: datetime | None = None

    @property
    def id(self) -> UUID:
        """What is remembered once it is read."""
        return uuid5(NAMESPACE_OID, self.key)


Source: TypeAlias = Callable[[Actor], Iterable[Notification]]
