"""The messages that carry a part of an outbox to a partition of another cell."""

from __future__ import annotations

from typing import Final

import msgspec

SHIPMENT_TOPIC: Final = "requests"
# A receiver asks with this topic, and with the sender's and its own number, for all that the sender has on disk.
FLUSH_TOPIC: Final = "flush"


# Nodes of neighbouring releases exchange these, so new fields come last and have a default.
class Shipment(msgspec.Struct, array_like=True):
    """Requests that are on the sender's disk. Their numbers make a repeated shipment harmless.

    Attributes:
        after: the number of the request before the first one.
        is_last: the sender has no further request on disk.
        repeated: what takes the place of the requests up to `after`, if a salvage has discarded some.
    """

    sender: int
    receiver: int
    after: int
    requests: list[msgspec.Raw]
    is_last: bool
    repeated: list[msgspec.Raw] | None = None


class ShipmentReceipt(msgspec.Struct, array_like=True):
    """The number of the sender's last request that the receiver has on disk, and the receiver's data format."""

    received: int
    format: int


encode = msgspec.msgpack.Encoder().encode
decode_shipment = msgspec.msgpack.Decoder(Shipment).decode
decode_receipt = msgspec.msgpack.Decoder(ShipmentReceipt).decode
decode_flush = msgspec.msgpack.Decoder(tuple[int, int]).decode
