"""The limits at which a cluster refuses its clients, by their names in a node's status."""

from __future__ import annotations

from enum import StrEnum


class ClientLimit(StrEnum):
    """A limit on what all clients do together. A request that is too large by itself only gets its own error."""

    CONNECTIONS = "connections"
    # The node may open too few files for its usual number of connections.
    OPEN_FILES = "open_files"
    # The cluster's share of an edge's connections. The edge reports this one.
    EDGE_SHARE = "edge_share"
    CALLS_PER_CONNECTION = "calls_per_connection"
    # Cancelled calls, pings and other frames that advance no call.
    FRAME_RATE = "frame_rate"
    BUFFERS = "buffers"
    QUEUES = "queues"
    MESSAGE_QUOTA = "message_quota"
