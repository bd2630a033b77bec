"""Reads a node's figures, in any kind of region. Only numbers, a version, ids of keys and known states pass."""

from __future__ import annotations

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Any, NamedTuple

from flowplane_shared.load import PERIOD_COUNT, LoadPeriod, read_period
from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.losses import read_last_fault
from provisioning.backends.engine.node import TIMEOUTS, NodeStatus, read_sleep
from provisioning.backends.engine.stores.manifests import KEY_ID, MAX_KEY_IDS
from provisioning.domain.client_limits import NodeClients

_MAX_NUMBER = 2**53
_VERSION = re.compile(r"[0-9]{1,3}(\.[0-9]{1,3}){2}")


class ViewStatus(StrEnum):
    """Whether a node's view has its cell's history."""

    UNUSED = "unused"  # it does not run, because it has nothing to read
    PENDING = "pending"  # it is still reading, or another node's view is the active one
    CURRENT = "current"
    NO_SPACE = "no_space"


class MeasuredLoad(NamedTuple):
    """A node's load in the last half minute, and in the periods of the last day."""

    recent: LoadPeriod
    periods: list[LoadPeriod]


@dataclass(frozen=True, slots=True)
class NodeFigures:
    """What a node has measured. A figure that its release lacks is None.

    Attributes:
        memory_bytes, cpu_ms: with its log server and its view. Before release 1.7.0, only the node's own memory.
        position: the records in the log so far.
        is_log_server_outdated: releases before 1.8.0 do not report it, and all came with an outdated log server.
        sealing_key_ids: the keys that it encrypts with or needs; None until it has read its settings.
        history_lost_at_ms: when a fault last cost history. Only the node with the active view knows it.
        data_bytes, history_bytes, memory_percent: its use, without rollback data and stopped instances.
    """

    status: NodeStatus
    memory_bytes: int | None = None
    cpu_ms: int | None = None
    uptime_ms: int | None = None
    led_partitions: int | None = None
    position: int | None = None
    log_bytes: int | None = None
    disk_free_bytes: int | None = None
    unarchived_records: int | None = None
    unviewed_records: int | None = None
    failed_commands: int | None = None
    unaudited_changes: int | None = None
    log_server_version: str | None = None
    is_log_server_outdated: bool = False
    sealing_key_ids: list[str] | None = None
    load: MeasuredLoad | None = None
    view: ViewStatus = ViewStatus.UNUSED
    history_lost_at_ms: int | None = None
    data_bytes: int | None = None
    history_bytes: int | None = None
    memory_percent: int | None = None
    is_ready_to_sleep: bool = False
    refuses_clients: bool = False


def read_figures(client: NodeClient) -> NodeFigures:
    """Return a node's figures. One request."""
    response = client.request("GET", "status?load=true", timeouts=TIMEOUTS)
    if response is None:
        return NodeFigures(NodeStatus.NO_RESPONSE)
    body = response.content
    same = ("uptime_ms", "position", "log_bytes", "disk_free_bytes", "unarchived_records", "unviewed_records")
    try:
        return NodeFigures(
            NodeStatus(body["reason"] or body["state"]),
            memory_bytes=_number(body.get("total_memory_bytes", body.get("memory_bytes"))),
            cpu_ms=_number(body.get("total_cpu_ms")),
            failed_commands=_number(body.get("failed_commands")),
            unaudited_changes=_number(body.get("unaudited_changes")),
            log_server_version=_version(body.get("log_server_version")),
            is_log_server_outdated=body.get("is_log_server_outdated") is not False,
            sealing_key_ids=_key_ids(body.get("sealing_key_ids")),
            view=_read_view(body),
            is_ready_to_sleep=read_sleep(body).is_due,
            refuses_clients=bool(NodeClients.from_status(body).reached_limits),
            history_lost_at_ms=read_last_fault(body),
            load=_load(body.get("load")),
            led_partitions=_count_led(body),
            data_bytes=_number(body.get("data_bytes")),
            history_bytes=_number(body.get("history_bytes")),
            memory_percent=_number(body.get("memory_percent")),
            **{name: _number(body.get(name)) for name in same},
        )
    except ValueError, LookupError, TypeError:
        return NodeFigures(NodeStatus.UNKNOWN)


def _read_view(body: dict[str, Any]) -> ViewStatus:
    state = body.get("view", "off")
    if state in ("off", "idle"):
        return ViewStatus.UNUSED
    # A view is stopped only once it has read everything.
    if state == "dozing":
        return ViewStatus.CURRENT
    # Release 1.7.0 counts no losses.
    is_active = body.get("view_node") == body.get("node_id") and body.get("history_losses", []) is not None
    if is_active and state in (ViewStatus.CURRENT, ViewStatus.NO_SPACE):
        return ViewStatus(state)
    return ViewStatus.PENDING


def _count_led(body: dict[str, Any]) -> int | None:
    if not {"partitions", "node_id"} <= body.keys():
        return None
    return [partition["leader"] for partition in body["partitions"]].count(body["node_id"])


def _load(value: Any) -> MeasuredLoad | None:
    try:
        return MeasuredLoad(read_period(value["recent"]), list(map(read_period, value["periods"][:PERIOD_COUNT])))
    except ValueError, LookupError, TypeError:
        return None


def _key_ids(value: object) -> list[str] | None:
    if not isinstance(value, list):
        return None
    return list(filter(KEY_ID.fullmatch, value[:MAX_KEY_IDS]))


def _version(value: object) -> str | None:
    return value if isinstance(value, str) and _VERSION.fullmatch(value) else None


def _number(value: object) -> int | None:
    return value if type(value) is int and 0 <= value <= _MAX_NUMBER else None
