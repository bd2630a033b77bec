"""The entries of the change log. They are stored within events, whose rules apply.

Design: docs/design/view-features.md#the-change-log
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, TypeAlias

import msgspec

from flowplane_engine.languages.bpmn.graph import ResourceKind

if TYPE_CHECKING:
    from collections.abc import Mapping

# A setting's values as JSON texts, by the members of the request that sets them. A dot leads to a nested member.
Fields: TypeAlias = dict[str, str]


class ChangeKind(StrEnum):
    """What was changed."""

    DEPLOYMENT = "deployment"
    MODEL_DELETION = "model_deletion"
    CLUSTER_VARIABLE = "cluster_variable"
    JOB_LIMIT = "job_limit"
    PROCESS_PAUSE = "process_pause"
    LIMITS = "limits"
    TIME_ZONE = "time_zone"
    ENGINE_SETTINGS = "engine_settings"
    JOB_TYPES = "job_types"
    RETENTION = "retention"
    WEBHOOK = "webhook"
    EXPORT = "export"
    SOURCE = "source"
    SENDER_KEY = "sender_key"
    CONNECTORS = "connectors"
    SECRET = "secret"  # noqa: S105 - a kind's name
    MONITOR = "monitor"
    MONITOR_MODEL = "monitor_model"
    BUSINESS_KEY = "business_key"
    PERFORMANCE = "performance"


class FileOrigin(msgspec.Struct, array_like=True, frozen=True):
    """Where a deployed file has come from, as its client says."""

    draft_id: str = ""
    cluster_id: str = ""


class Author(msgspec.Struct, frozen=True):
    """Who makes a change. The id is a token's subject, or "". A deployment's `origins` are by the files' names."""

    id: str
    note: str = ""
    origins: dict[str, FileOrigin] = {}


class NewVersion(msgspec.Struct, array_like=True, frozen=True):
    """A version that a deployment has added. `previous_key` is that of the one that it has replaced, or 0."""

    kind: ResourceKind
    model_id: str
    key: int
    previous_key: int
    origin: FileOrigin


class Change(msgspec.Struct, array_like=True, frozen=True):
    """One entry.

    Attributes:
        id: rises with time.
        kind: a `ChangeKind`, which may be one of a later release.
        subject: tells the settings of a kind apart. People know the setting by its `name`.
        before, after: None if the setting did not exist.
        sets_secret: the request had a value that no entry may show. It may equal the earlier one.
    """

    id: int
    time: int
    kind: str
    subject: str
    name: str
    author: str
    before: Fields | None
    after: Fields | None
    sets_secret: bool = False
    note: str = ""
    versions: tuple[NewVersion, ...] = ()
    is_erased: bool = False

    @property
    def has_values(self) -> bool:
        """Whether `erase` would take anything but the name."""
        return bool(self.note) if self.versions else not self.is_erased

    def shares_subject(self, other: Change) -> bool:
        """Return whether both have changed the same setting, or deployed a common model."""
        if self.kind != other.kind:
            return False
        if self.versions:
            return not (self.after or {}).keys().isdisjoint(other.after or {})
        return self.subject == other.subject

    def erase(self, *, with_name: bool) -> Change:
        """Return it without what people have typed. The numbers of versions stay."""
        if self.versions:
            return msgspec.structs.replace(self, note="")
        erased = msgspec.structs.replace(
            self, before=self.before and {}, after=self.after and {}, note="", is_erased=True
        )
        return msgspec.structs.replace(erased, subject="", name="") if with_name else erased


def encode_fields(values: Mapping[str, object]) -> Fields:
    """Return values as an entry stores them."""
    return {name: msgspec.json.encode(value).decode() for name, value in values.items()}


def choose_id(now: int, last_id: int, *, is_of_view: bool) -> int:
    """Return the next entry's id. Those of the view are odd, so both parts of the log merge by their ids."""
    return max(now * 500, last_id // 2 + 1) * 2 + is_of_view
