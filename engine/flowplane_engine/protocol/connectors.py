"""What a node and its view tell each other for REST connectors and inbound webhooks."""

from __future__ import annotations

from typing import Final

import msgspec

# In a node's data folder: the cluster is older than the connectors, or a copy. They are off until a person chooses.
OFF_BY_DEFAULT: Final = "connectors-off-by-default"
NO_WEBHOOK: Final = "No deployed model has a webhook at this address, or the cluster's connectors are switched off."


class ReadModels(msgspec.Struct, tag="ReadModels"):
    """Asks for `Models`, with some of those that are not known yet."""

    known: list[int]


class Models(msgspec.Struct):
    """The node's process versions.

    Attributes:
        stamp: as in `Progress.models`.
        deleted: those of the keys that only stay for their running instances.
        files: the key, process id and compressed file of some.
    """

    stamp: tuple[int, int]
    keys: list[int]
    deleted: list[int]
    files: list[tuple[int, str, bytes]]


class InboundResponse(msgspec.Struct):
    """What the caller of a webhook gets: a body, or the `detail` of a problem."""

    status: int
    body: bytes = b""
    headers: dict[str, str] = {}
    detail: str = ""
