"""Reads the end of a local node's output."""

from __future__ import annotations

import os
from contextlib import ExitStack, suppress
from pathlib import Path

from provisioning.backends.engine.log_excerpt import MAX_BYTES, build_excerpt
from provisioning.backends.local.launch import EARLIER_LOG
from provisioning.backends.local.layout import NodeFolder


def read_excerpt(node: NodeFolder) -> list[str]:
    """Return what may be shown of a node's log, whether it runs or not."""
    return build_excerpt(_read_end(node.log / EARLIER_LOG), _read_end(node.console))


def _read_end(path: Path) -> bytes:
    # The engine's user owns the folder, so the file may be a link or a pipe.
    with suppress(FileNotFoundError), ExitStack() as stack:
        descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        stack.callback(os.close, descriptor)
        return os.pread(descriptor, MAX_BYTES, max(0, os.fstat(descriptor).st_size - MAX_BYTES))
    return b""
