"""Holds a connection's requests back for a moment, because the checks that admit a request cannot wait."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TypeAlias

# Returns what the requests that arrive now must wait for, or None. They are read when it is done, whatever its result.
FindWait: TypeAlias = Callable[[], asyncio.Future[None] | None]
