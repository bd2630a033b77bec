"""Starts the sleepers that are called or due."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import Counter
from contextlib import suppress

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.client.api import Api
from provisioning.backends.kubernetes.client.errors import ObjectChanged
from provisioning.backends.kubernetes.objects.kinds import STATEFUL_SET
from provisioning.backends.kubernetes.objects.names import ENGINE
from provisioning.backends.kubernetes.waker.engines import Engines

logger = logging.getLogger(__name__)

CAUSES = ("connection", "time")
_TICK_SECONDS = 1.0
_RETRY_SECONDS = 3.0
_PARALLEL_REQUESTS = 2


class Waking:
    """Scales StatefulSets from zero to one. Several wakers can run at once, because each write names its version."""

    def __init__(self, api: Api, engines: Engines) -> None:
        self.wakes = Counter(dict.fromkeys(CAUSES, 0))
        self.failures = 0
        self._api = api
        self._engines = engines
        self._attempts: set[tuple[str, str, str]] = set()
        # A client never waits behind a thousand clusters that are due at midnight.
        self._slots = {cause: asyncio.Semaphore(_PARALLEL_REQUESTS) for cause in CAUSES}

    async def run(self) -> None:
        """Run until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            while True:
                self._engines.has_news.clear()
                now = time.time()
                for namespace, engine in self._engines.by_namespace.items():
                    wake_at = engine.state.wake_at
                    if wake_at is None or (wake_at > now and not engine.is_called):
                        continue
                    attempt = namespace, engine.state.version, "connection" if engine.is_called else "time"
                    if attempt not in self._attempts:
                        self._attempts.add(attempt)
                        tasks.create_task(self._wake(*attempt))
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._engines.has_news.wait(), _TICK_SECONDS)

    async def _wake(self, namespace: str, version: str, cause: str) -> None:
        try:
            async with self._slots[cause]:
                await asyncio.to_thread(self._api.scale, STATEFUL_SET, namespace, ENGINE, 1, version=version)
        except ObjectChanged:
            # The cluster may have been suspended. The watch brings its new state, which decides again.
            pass
        except (Temporary, Permanent) as error:
            self.failures += 1
            logger.warning("waking %s failed: %s (%s)", namespace, error.message, error.internal)
        else:
            self.wakes[cause] += 1
            logger.info("woke %s for a %s", namespace, cause)
        await asyncio.sleep(_RETRY_SECONDS)
        self._attempts.remove((namespace, version, cause))
