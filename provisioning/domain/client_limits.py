"""Says at which limits a cluster refuses its clients, and what its team can do about each. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from flowplane_shared.client_limits import ClientLimit

_CLIENT_ID = re.compile(r"[A-Za-z0-9_-]{1,40}")
_NAMED_CREDENTIALS = 3
_MAX_CONNECTIONS = 10**6
_SHARE_CONNECTIONS = "Close connections, or let workers share them: one HTTP/2 connection carries 1,000 calls."


class _Explanation(NamedTuple):
    """A limit's reason in a condition, and its sentences. `fact` may name `{nodes}` and their `{maximum}`."""

    reason: str
    fact: str
    advice: str
    stops_connecting: bool = False


# The gravest comes first.
_EXPLANATIONS = {
    ClientLimit.CONNECTIONS: _Explanation(
        "ConnectionLimit",
        "New clients are refused, because {nodes} reached the limit of {maximum:,} connections.",
        _SHARE_CONNECTIONS,
        stops_connecting=True,
    ),
    ClientLimit.OPEN_FILES: _Explanation(
        "OpenFileLimit",
        "New clients are refused, because {nodes} reached the limit of open files, which allows {maximum:,} "
        "connections.",
        "Close connections, or ask an operator to raise that limit.",
        stops_connecting=True,
    ),
    ClientLimit.EDGE_SHARE: _Explanation(
        "EdgeShare",
        "New clients are refused, because the cluster has used up its share of the connections at its region’s edge.",
        _SHARE_CONNECTIONS,
        stops_connecting=True,
    ),
    ClientLimit.QUEUES: _Explanation(
        "QueueLimit",
        "Requests are refused, because {nodes} more waiting work than the queues hold.",
        "Send it more slowly, and repeat what was refused. The cluster’s load shows what limits it.",
    ),
    ClientLimit.BUFFERS: _Explanation(
        "BufferLimit",
        "Large requests are refused, because {nodes} filled the buffers for requests and unread responses.",
        "Send fewer large requests at once, and let clients read their responses.",
    ),
    ClientLimit.MESSAGE_QUOTA: _Explanation(
        "MessageQuota",
        "Messages that would have to wait may be refused, because their quota is full or nearly so.",
        "Delete buffered messages, or raise the quota, in “Memory and limits”.",
    ),
    ClientLimit.CALLS_PER_CONNECTION: _Explanation(
        "CallLimit",
        "Calls are refused, because {nodes} a connection with 1,000 calls in progress.",
        "Let that client open another connection.",
    ),
    ClientLimit.FRAME_RATE: _Explanation(
        "FrameRateLimit",
        "A client was disconnected, because {nodes} received too many cancellations or pings from it.",
        "Let that client cancel fewer calls, and ping less often.",
    ),
}
# The reasons with which a new client cannot even connect.
LOCKOUT_REASONS = frozenset(it.reason for it in _EXPLANATIONS.values() if it.stops_connecting)


@dataclass(frozen=True, slots=True)
class NodeClients:
    """What a node reports of its clients. A release before 1.10.0 reports nothing.

    The counts change all the time, so they do not make two reports differ.
    """

    reached_limits: tuple[ClientLimit, ...] = ()
    max_connections: int = 0
    anonymous_connections: int = field(default=0, compare=False)
    connections_by_credential: Mapping[str, int] = field(default_factory=dict, compare=False)

    @classmethod
    def from_status(cls, status: Mapping[str, Any]) -> NodeClients:
        """Read a node's status. Only known limits, numbers and client ids pass, because they are stored."""
        limits, holders = status.get("reached_limits"), status.get("connections_by_credential")
        if not isinstance(limits, list) or not isinstance(holders, dict):
            return cls()
        return cls(
            tuple(limit for limit in ClientLimit if limit in limits),
            _read_count(status.get("max_connections")),
            _read_count(status.get("anonymous_connections")),
            {name: count for name, count in holders.items() if _CLIENT_ID.fullmatch(name) and _read_count(count)},
        )


def explain_refusals(
    nodes: Mapping[int, NodeClients], *, is_single: bool, is_refused_by_edge: bool
) -> tuple[str, str] | None:
    """Return a condition's reason and message, or None if no limit refuses clients. `nodes` are by id."""
    reasons: list[str] = []
    sentences: list[str] = []
    has_named_holders = False
    for limit, explanation in _EXPLANATIONS.items():
        reached = {node_id: node for node_id, node in nodes.items() if limit in node.reached_limits}
        if limit is ClientLimit.EDGE_SHARE and is_refused_by_edge:
            reached = dict(nodes)
        elif not reached:
            continue
        reasons.append(explanation.reason)
        maximum = min((node.max_connections for node in reached.values()), default=0)
        sentences.append(explanation.fact.format(nodes=_name_nodes(sorted(reached), is_single), maximum=maximum))
        if explanation.stops_connecting and not has_named_holders:
            sentences.append(_describe_holders(list(reached.values())))
            has_named_holders = True
        sentences.append(explanation.advice)
    if not reasons:
        return None
    return reasons[0], " ".join(dict.fromkeys(filter(None, sentences)))


def _name_nodes(node_ids: list[int], is_single: bool) -> str:
    """Return the subject of a sentence with its verb."""
    if is_single or not node_ids:
        return "the engine has"
    *others, last = map(str, node_ids)
    return f"nodes {', '.join(others)} and {last} have" if others else f"node {last} has"


def _describe_holders(nodes: list[NodeClients]) -> str:
    counts: Counter[str] = Counter()
    for node in nodes:
        counts.update(node.connections_by_credential)
    sentences = [
        f"The credential {client_id} holds {count:,} of the connections."
        for client_id, count in counts.most_common(_NAMED_CREDENTIALS)
    ]
    if anonymous := sum(node.anonymous_connections for node in nodes):
        sentences.append(f"Clients that have shown no valid token hold {anonymous:,} of the connections.")
    return " ".join(sentences)


def _read_count(value: object) -> int:
    return value if type(value) is int and 0 <= value <= _MAX_CONNECTIONS else 0
