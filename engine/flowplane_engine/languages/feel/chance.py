"""The source of the random numbers and UUIDs that expressions ask for."""

from __future__ import annotations

import random
import uuid
from contextlib import contextmanager
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from collections.abc import Iterator


class Chance:
    """Nobody can foresee it, except within `repeating`.

    Attributes:
        drawn_numbers, drawn_uuids: how many of each it has given so far.
        read_keys: how often an expression may have read an instance's key, which no scratch engine can repeat.
    """

    def __init__(self) -> None:
        self.drawn_numbers = 0
        self.drawn_uuids = 0
        self.read_keys = 0
        self._source: random.Random = random.SystemRandom()

    def draw_number(self) -> float:
        """Return a number in [0, 1)."""
        self.drawn_numbers += 1
        return self._source.random()

    def draw_uuid(self) -> str:
        """Return a UUID of version 4."""
        self.drawn_uuids += 1
        return str(uuid.UUID(int=self._source.getrandbits(128), version=4))

    @contextmanager
    def repeating(self, seed: int) -> Iterator[None]:
        """Give the same values for the same seed. Only a process that runs no real instance may do this."""
        before = self._source
        self._source = random.Random(seed)  # noqa: S311 - a scratch engine's values protect nothing
        try:
            yield
        finally:
            self._source = before


CHANCE: Final = Chance()
