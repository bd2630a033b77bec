"""Which partition something belongs to. All of this is part of the data format."""

from __future__ import annotations

import zlib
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
