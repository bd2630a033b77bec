"""Watch a region and yield the ids of changed clusters. One reflector follows each kind, reading metadata only.

Events are only hints, and an idle connection is a fault. The server closes each watch after a minute, so a reflector
that receives nothing for 75 s reconnects at its last version. If that version has expired, it lists once and reports
what was added, changed or deleted. A fatal reflector error stops the generator, so that the process exits.
"""

from __future__ import annotations

import json
import logging
import math
import queue
import random
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field
from uuid import UUID

from common.errors import Permanent, Temporary
from provisioning.backends.kubernetes.client.api import WATCH_IDLE_SECONDS, WATCH_SECONDS, Api
from provisioning.backends.kubernetes.client.errors import VersionExpired
from provisioning.backends.kubernetes.objects.kinds import (
    CLAIM,
    DISRUPTION_BUDGET,
    NAMESPACE,
    POD,
    Kind,
    Object,
    annotations_in,
    meta,
)
from provisioning.backends.kubernetes.objects.names import CLUSTER, FENCING_TOKEN, REMOVING, cluster_of
from provisioning.errors import RegionUnreachable

logger = logging.getLogger(__name__)

# Watched in addition to the kinds that the chart renders.
ALWAYS_WATCHED = (NAMESPACE, POD, CLAIM)
# A cluster's changes come in bursts: a first start causes about twenty within a second.
DEBOUNCE_SECONDS = 0.1
RETRY_SECONDS = 1.0
MAX_RETRY_SECONDS = 30.0
# How soon the caller learns that contact with the region was established or lost.
REPORT_AGE_SECONDS = 5.0
# Without jitter, all reflectors would list at the same moment after the region restarts.
JITTER_SECONDS = 2.0


class Follower(ABC):
    """Lists one kind of object, and then watches it. A subclass keeps what it needs of the objects."""

    api: Api
    kind: Kind
    selector = CLUSTER
    fields = ""
    is_metadata_only = True
    last_contact_at = -math.inf
    _version = ""

    def follow(self, stopped: threading.Event) -> None:
        """Watch until `stopped` is set. Raises `Permanent` if the region does not allow that."""
        pause = RETRY_SECONDS
        while not stopped.is_set():
            try:
                if not self._version:
                    self._version = self._list()
                    self.last_contact_at = time.monotonic()
                contact_at = self.last_contact_at
                self._watch(stopped)
                if self.last_contact_at > contact_at:
                    pause = RETRY_SECONDS
                else:  # a proxy that closes every watch at once must not cause a hot loop
                    stopped.wait(pause)
                    pause = min(pause * 2, MAX_RETRY_SECONDS)
            except VersionExpired:
                self._version = ""
                stopped.wait(random.uniform(0, JITTER_SECONDS))  # noqa: S311
            except Temporary as error:
                logger.info("watch of %s failed: %s (%s)", self.kind.plural, error.message, error.internal)
                stopped.wait(max(pause, error.retry_after_seconds if not isinstance(error, RegionUnreachable) else 0))
                pause = min(pause * 2, MAX_RETRY_SECONDS)

    def _watch(self, stopped: threading.Event) -> None:
        opened_at = time.monotonic()
        for event, obj in self.api.watch(
            self.kind, self.selector, self._version, fields=self.fields, is_metadata_only=self.is_metadata_only
        ):
            if stopped.is_set():
                return
            self.last_contact_at = time.monotonic()
            self._version = str(meta(obj).get("resourceVersion", self._version))
            if event != "BOOKMARK":
                self._handle(event, obj)
        # A watch that ran until its timeout counts as contact. One that a proxy closed immediately does not.
        if time.monotonic() - opened_at >= WATCH_SECONDS / 2:
            self.last_contact_at = time.monotonic()

    @abstractmethod
    def _list(self) -> str:
        """Read all objects, and return the version of that list."""

    @abstractmethod
    def _handle(self, event: str, obj: Object) -> None:
        """Take one change."""


@dataclass
class Reflector(Follower):
    """Reports the clusters whose objects of one kind change.

    Attributes:
        terminating: the clusters whose namespace is being deleted, shared by all reflectors of a watch. Only events on
            the namespace itself are reported for these clusters.
        is_abandoned: the region does not allow this watch, and the others continue without it.
    """

    api: Api
    kind: Kind
    changes: queue.SimpleQueue[UUID | BaseException]
    terminating: set[UUID]
    is_abandoned: bool = False
    _known: dict[str, tuple[str, UUID]] = field(default_factory=dict)

    def run(self, stopped: threading.Event) -> None:
        """Watch until `stopped` is set. A fatal error is put on the queue."""
        try:
            self.follow(stopped)
        except BaseException as error:  # noqa: BLE001 - error boundary: a failed reflector must stop the watch
            if self.kind is DISRUPTION_BUDGET and isinstance(error, Permanent):
                # A role written for single nodes lacks this permission. Periodic checks still find a changed budget.
                logger.warning("%s are not watched: %s", self.kind.plural, error.message)
                self.is_abandoned = True
            else:
                self.changes.put(error)

    def _list(self) -> str:
        # The objects of thousands of clusters do not fit into memory at once. A list that breaks off forgets nothing.
        unseen = set(self._known)
        version = ""
        for page in self.api.read_pages(self.kind, selector=CLUSTER, is_metadata_only=True):
            version = page.resource_version
            for obj in page.items:
                unseen.discard(str(meta(obj)["uid"]))
                if cluster_id := self._record(obj):
                    self.changes.put(cluster_id)
        for uid in unseen:
            _, cluster_id = self._known.pop(uid)
            self.changes.put(cluster_id)
            if self.kind is NAMESPACE:
                self.terminating.discard(cluster_id)
        return version

    def _handle(self, event: str, obj: Object) -> None:
        cluster_id = self._forget(obj) if event == "DELETED" else self._record(obj)
        if cluster_id is not None and (self.kind is NAMESPACE or cluster_id not in self.terminating):
            self.changes.put(cluster_id)

    def _record(self, obj: Object) -> UUID | None:
        """Record an object. Return its cluster id, or None if nothing relevant changed."""
        cluster_id, uid = cluster_of(obj), str(meta(obj)["uid"])
        if cluster_id is None:
            return None
        if self.kind is NAMESPACE and meta(obj).get("deletionTimestamp"):
            self.terminating.add(cluster_id)
        fingerprint = _fingerprint(obj), cluster_id
        is_changed = self._known.get(uid) != fingerprint
        self._known[uid] = fingerprint
        return cluster_id if is_changed else None

    def _forget(self, obj: Object) -> UUID | None:
        self._known.pop(str(meta(obj)["uid"]), None)
        cluster_id = cluster_of(obj)
        if self.kind is NAMESPACE and cluster_id is not None:
            self.terminating.discard(cluster_id)
        return cluster_id


def _fingerprint(obj: Object) -> str:
    """Return a value that changes whenever the object changes in a way that needs a reconciliation.

    A namespace's fencing token is ignored. Every writing reconciliation raises it first, so a failing one would trigger
    the next. A deletion that Flowplane requested is ignored too, as is the progress of any deletion. Neither needs an
    action, and with a hundred concurrent deletions each cluster would be observed several times a second.
    """
    metadata = meta(obj)
    if FENCING_TOKEN not in annotations_in(obj):
        return str(metadata.get("resourceVersion", ""))
    others = {name: value for name, value in annotations_in(obj).items() if name not in (FENCING_TOKEN, REMOVING)}
    is_deleted_externally = "deletionTimestamp" in metadata and REMOVING not in annotations_in(obj)
    relevant = [metadata.get("labels"), others, is_deleted_externally, metadata.get("finalizers")]
    return json.dumps(relevant, sort_keys=True)


class KubernetesWatch:
    """Watches one region. Not thread-safe."""

    def __init__(self, api: Api, kinds: tuple[Kind, ...], report_age: Callable[[float], None]) -> None:
        self._report_age = report_age
        self._changes: queue.SimpleQueue[UUID | BaseException] = queue.SimpleQueue()
        self._stopped = threading.Event()
        terminating: set[UUID] = set()
        self._reflectors = [Reflector(api, kind, self._changes, terminating) for kind in kinds]

    def run(self) -> Generator[UUID]:
        """Yield the id of every existing cluster, then the id of each cluster that changes, indefinitely.

        Raises:
            Permanent: the region does not allow Flowplane to watch.
        """
        for reflector in self._reflectors:
            name = f"reflector-{reflector.kind.plural}"
            threading.Thread(target=reflector.run, args=[self._stopped], name=name, daemon=True).start()
        try:
            while True:
                self._report_age(self.age_seconds)
                yield from self._next_batch()
        finally:
            self._stopped.set()

    @property
    def ages_seconds(self) -> Mapping[str, float]:
        """The time since each reflector's last contact with the region. Infinite until its first list."""
        now = time.monotonic()
        active = (reflector for reflector in self._reflectors if not reflector.is_abandoned)
        return {reflector.kind.plural: now - reflector.last_contact_at for reflector in active}

    @property
    def age_seconds(self) -> float:
        """The highest age of any reflector, or infinity once that reaches the idle timeout."""
        oldest = max(self.ages_seconds.values())
        return oldest if oldest < WATCH_IDLE_SECONDS else math.inf

    def _next_batch(self) -> Generator[UUID]:
        """Wait briefly for a batch of changes and yield each cluster id once."""
        try:
            batch = [self._changes.get(timeout=REPORT_AGE_SECONDS)]
        except queue.Empty:
            return
        self._stopped.wait(DEBOUNCE_SECONDS)
        while not self._changes.empty():
            batch.append(self._changes.get())
        yield from dict.fromkeys(item for item in batch if isinstance(item, UUID))
        for item in batch:
            if isinstance(item, Permanent):
                raise item
            if isinstance(item, BaseException):
                raise RuntimeError("A reflector crashed.") from item
