"""Which partition something belongs to. All of this is part of the data format."""

from __future__ import annotations

import struct
import zlib
from hashlib import blake2b
from typing import Final

# The upper bits of a key identify its partition.
PARTITION_SHIFT: Final = 51
MAX_PARTITIONS: Final = 32
# This partition gives processes their keys and versions, and runs their timer and signal start events.
FIRST_PARTITION: Final = 1
# As the receiver of a request: every partition but the sender.
ALL_OTHERS: Final = 0


def partition_of_key(key: int) -> int:
    """Return the partition that issued a key."""
    return key >> PARTITION_SHIFT


def partition_of_message(correlation_key: str, partitions: int) -> int:
    """Return the partition that keeps and correlates the messages with a correlation key."""
    return zlib.crc32(correlation_key.encode(errors="surrogatepass")) % partitions + 1


def list_added_homes(idempotency_key: str, after: int, partitions: int) -> list[int]:
    """Return the added partitions after a given one that take an idempotency key over, each from the one before.

    Partition n takes one in n keys from all others. That spreads the keys evenly, in whatever steps the cluster grows.
    """
    if partitions <= after:
        return []
    draws = struct.unpack(">32H", blake2b(idempotency_key.encode(errors="surrogatepass")).digest())
    return [partition for partition in range(after + 1, partitions + 1) if draws[partition - 1] % partition == 0]
