"""What the change log may know of each of the view's settings. A field that is not listed here counts as a secret."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any, Final, NamedTuple
from urllib.parse import urlsplit

import msgspec

from flowplane_engine.core.records.changes import ChangeKind, Fields, encode_fields
from flowplane_engine.protocol.messages import MODELS_FOLDER, Section
from flowplane_engine.view.destinations.base.channel import Channel
from flowplane_engine.view.monitors.definition import Definition
from flowplane_engine.view.performance.tracker import ProcessSettings
from flowplane_engine.view.settings.retention import Periods
from flowplane_engine.view.sources.source import MessageRule

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json


class LoggedSection(NamedTuple):
    """A kind of setting, with the fields that its entries show, at whatever depth they are."""

    kind: ChangeKind
    shown: tuple[str, ...]


_OUTBOUND: Final = ("kind", "is_paused", "origin", "header_names")
_KAFKA: Final = ("bootstrap_servers", "tls", "sasl_mechanism", "oauth_scope", "oauth_audience", "aws_region")
_EXPORT: Final = ("includes_variables", "includes_history", "types", "processes", "sampling")
_CONTEXT: Final = ("includes_business_key", "includes_trace_context")
_DESTINATION: Final = ("format", "topic", "handshake_origin", "service_name", "index_prefix")
SECTIONS: Final[dict[str, LoggedSection]] = {
    Section.WEBHOOKS: LoggedSection(ChangeKind.WEBHOOK, (*_OUTBOUND, "name", "reasons", "processes")),
    Section.EXPORTS: LoggedSection(ChangeKind.EXPORT, (*_OUTBOUND, *_KAFKA, *_EXPORT, *_CONTEXT, *_DESTINATION)),
    Section.SOURCES: LoggedSection(
        ChangeKind.SOURCE,
        (*_OUTBOUND, *_KAFKA, "topics", "start", "rewind_count", "rewound_to", *MessageRule.__struct_fields__),
    ),
    Section.SENDER_KEYS: LoggedSection(ChangeKind.SENDER_KEY, ("name", "is_paused")),
    Section.CONNECTORS: LoggedSection(ChangeKind.CONNECTORS, ("is_enabled", "runs_agents")),
    Section.SECRETS: LoggedSection(ChangeKind.SECRET, ("is_setting",)),
    Section.RETENTION: LoggedSection(ChangeKind.RETENTION, Periods.__struct_fields__),
    Section.MONITORS: LoggedSection(ChangeKind.MONITOR, Definition.__struct_fields__),
    MODELS_FOLDER: LoggedSection(ChangeKind.MONITOR_MODEL, ("file_name", "name", "element_count", "sha256")),
    Section.BUSINESS_KEYS: LoggedSection(ChangeKind.BUSINESS_KEY, ("variable",)),
    Section.PERFORMANCE: LoggedSection(ChangeKind.PERFORMANCE, ProcessSettings.__struct_fields__),
}
# Only the kinds whose entries the view keeps have a section.
SECTION_OF: Final[dict[str, str]] = {it.kind: section for section, it in SECTIONS.items()}
# The view sets these by itself.
_BOOKKEEPING: Final = frozenset(
    {"id", "revision", "changed_by", "changed_at", "created_at", "stored_at", "restored_at", "has_moved", "series"}
)


def split_setting(section: str, setting: msgspec.Struct | None) -> tuple[Fields | None, Json]:
    """Return the fields that an entry shows, and the secrets that are set."""
    if setting is None:
        return None, {}
    values = _flatten(setting)
    if kind := getattr(setting, "kind", None):
        values = {"kind": kind, **values}
    if isinstance(setting, Channel):
        values["reasons"] += values.pop("later_reasons")
    if values.get("rewind_count") == 0:
        values["rewind_count"] = None
    if section == MODELS_FOLDER:
        values["sha256"] = hashlib.sha256(values.pop("content")).hexdigest()
    shown = {path: value for path, value in values.items() if path.rpartition(".")[2] in SECTIONS[section].shown}
    return encode_fields(shown), {path: value for path, value in values.items() if path not in shown and value}


def describe_version(section: str, setting: msgspec.Struct | None) -> bytes:
    """Return what tells a setting from its next version. It has nothing of a secret, not even a hash."""
    stamps = [getattr(setting, name, None) for name in ("revision", "changed_at", "stored_at")]
    return hashlib.sha256(msgspec.json.encode([split_setting(section, setting)[0], stamps])).digest()


def name_setting(kind: ChangeKind, subject: str, fields: Fields) -> str:
    """Return what people call a setting whose id is random."""
    if kind in (ChangeKind.RETENTION, ChangeKind.CONNECTORS):
        return ""
    if kind is not ChangeKind.MONITOR_MODEL:
        for path in ("name", "topics", "destination.topic", "destination.origin", "origin"):
            if value := msgspec.json.decode(fields.get(path, "null")):
                return value if isinstance(value, str) else ", ".join(value)
    return subject


def has_member(body: Any, path: str) -> bool:
    """Return whether a request's body has a member, such as `kafka.password`."""
    for name in path.split("."):
        if not isinstance(body, dict) or name not in body:
            return False
        body = body[name]
    return True


def _flatten(setting: msgspec.Struct, prefix: str = "") -> Json:
    values: Json = {}
    for name, value in msgspec.structs.asdict(setting).items():
        if isinstance(value, msgspec.Struct):
            values |= _flatten(value, f"{prefix}{name}.")
        elif name not in _BOOKKEEPING:
            values[prefix + name] = value
        if name == "url" and value:
            # With many services, whoever knows the path may post there.
            url = urlsplit(value)
            values[f"{prefix}origin"] = f"{url.scheme}://{url.netloc.rpartition('@')[2]}"
        elif name == "headers":
            values[f"{prefix}header_names"] = sorted(value)
    return values
