"""What the waker knows of a region's engines. Only the event loop changes it."""

from __future__ import annotations

import asyncio
import math
import time
from contextlib import suppress
from dataclasses import dataclass, field

from provisioning.backends.kubernetes.objects.kinds import Object, meta, time_in
from provisioning.backends.kubernetes.objects.names import STOPPED_FOR_RESTART_AT, WAKE_AT
from provisioning.backends.kubernetes.waker.pod_needs import Size, read_scheduling
from provisioning.domain.sleep import MAX_WAKE_SECONDS

# After this time a cluster counts as down, and its clients are refused at once.
MAX_START_SECONDS = 120.0


@dataclass(frozen=True, slots=True)
class EngineState:
    """The few facts of a cluster's StatefulSet that matter here. `wake_at` is None unless it sleeps."""

    version: str = ""
    replicas: int = 0
    is_ready: bool = False
    wake_at: int | None = None
    stopped_for_restart_at: int = 0
    size: Size = field(default_factory=Size)
    scheduling: str = "{}"

    @classmethod
    def of(cls, stateful_set: Object) -> EngineState:
        """Read a StatefulSet."""
        spec = stateful_set["spec"]
        replicas = int(spec.get("replicas", 0))
        return cls(
            version=str(meta(stateful_set)["resourceVersion"]),
            replicas=replicas,
            is_ready=bool(replicas and (stateful_set.get("status") or {}).get("readyReplicas")),
            wake_at=None if replicas else time_in(stateful_set, WAKE_AT),
            stopped_for_restart_at=time_in(stateful_set, STOPPED_FOR_RESTART_AT) or 0,
            size=Size.of(spec["template"]),
            scheduling=read_scheduling(spec["template"]),
        )


@dataclass(slots=True)
class Engine:
    """A cluster's engine. Times are monotonic.

    Attributes:
        changed_at: when its replicas or its readiness last changed.
        called_at: when a client first asked for it during this sleep.
        held: how many connections wait for it.
        refusing_since, refused_at: the first and last of an unbroken series of refusals while it is ready.
    """

    state: EngineState = field(default_factory=EngineState)
    changed_at: float = 0.0
    called_at: float = math.inf
    held: int = 0
    refusing_since: float = -math.inf
    refused_at: float = -math.inf
    _changed: asyncio.Event = field(default_factory=asyncio.Event)

    @property
    def is_called(self) -> bool:
        """Whether a client has asked for it during this sleep."""
        return self.called_at < math.inf

    @property
    def is_overdue(self) -> bool:
        """Whether it still sleeps long after a call or its wake time."""
        wake_at = self.state.wake_at
        return wake_at is not None and max(time.time() - wake_at, time.monotonic() - self.called_at) > MAX_WAKE_SECONDS

    @property
    def is_coming(self) -> bool:
        """Whether an engine that is not ready is expected soon. A suspended or deleted one is not."""
        if self.state.replicas:
            return time.monotonic() - self.changed_at < MAX_START_SECONDS
        return self.state.wake_at is not None or time.time() - self.state.stopped_for_restart_at < MAX_START_SECONDS

    def update(self, state: EngineState) -> None:
        """Take a new state, and tell the connections that wait."""
        if (state.replicas, state.is_ready) != (self.state.replicas, self.state.is_ready):
            self.changed_at = time.monotonic()
            self.refused_at = -math.inf
        self.state = state
        if state.wake_at is None:
            self.called_at = math.inf
        self._changed.set()
        self._changed = asyncio.Event()

    async def wait_for_change(self, seconds: float) -> None:
        """Wait for the next `update`, or at most this long."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._changed.wait()


@dataclass(slots=True)
class Engines:
    """The engines by namespace, and the namespace behind each Service's address."""

    by_namespace: dict[str, Engine] = field(default_factory=dict)
    namespaces: dict[str, str] = field(default_factory=dict)
    has_news: asyncio.Event = field(default_factory=asyncio.Event)

    def set_state(self, namespace: str, state: EngineState | None) -> None:
        """Record a cluster's StatefulSet, or with None that it is gone."""
        engine = self.by_namespace.setdefault(namespace, Engine())
        engine.update(state or EngineState())
        if state is None:
            del self.by_namespace[namespace]
        elif engine.is_called:
            self.has_news.set()

    def set_namespace(self, address: str, namespace: str | None) -> None:
        """Record whose Service has an address, or with None that it is free."""
        if namespace is None:
            self.namespaces.pop(address, None)
        else:
            self.namespaces[address] = namespace

    def find(self, address: str) -> Engine | None:
        """Return the engine behind a Service's address."""
        return self.by_namespace.get(self.namespaces.get(address, ""))

    def call(self, engine: Engine) -> None:
        """Have a sleeper woken, even if its client gives up."""
        if engine.state.wake_at is not None and not engine.is_called:
            engine.called_at = time.monotonic()
            self.has_news.set()

    def count_overdue(self) -> int:
        """Return how many sleepers should have been woken by now. Any thread may call this."""
        return sum(engine.is_overdue for engine in self.by_namespace.copy().values())

    def list_sleepers(self) -> list[tuple[int, int]]:
        """Return each sleeper's wake time and requested MiB, the next one first. Any thread may call this."""
        states = [engine.state for engine in self.by_namespace.copy().values()]
        return sorted((state.wake_at, state.size.memory_mib) for state in states if state.wake_at is not None)
