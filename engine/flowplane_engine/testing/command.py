"""Starts a test engine, and removes its data when it exits."""

from __future__ import annotations

import logging
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from flowplane_engine.testing.view_forks import ViewForks

if TYPE_CHECKING:
    from flowplane_engine.node.settings import Settings


def serve_tests(settings: Settings) -> None:
    """Run until a stop signal. Raises `CannotRun`."""
    logging.getLogger().setLevel(logging.WARNING)
    # First, so that the node's and the view's imports run in parallel.
    views = ViewForks()
    import uvloop  # noqa: PLC0415

    from flowplane_engine.node.process import watch_signals  # noqa: PLC0415
    from flowplane_engine.testing.engine import PurgeableEngine  # noqa: PLC0415

    async def serve() -> None:
        stopped = watch_signals()
        with TemporaryDirectory(prefix="flowplane-engine-") as folder:
            await PurgeableEngine(settings, Path(folder), views, stopped).run()

    uvloop.run(serve())
