"""Moves pages between a state's tables and its store.

The tables hold only the rows in memory. Code that looks a row up there must first call a `load` method here.
"""

from __future__ import annotations

from contextlib import contextmanager
from itertools import islice
from math import inf
from typing import TYPE_CHECKING, Final, Protocol

from flowplane_engine.core.paging import page_rows, row_mapping
from flowplane_engine.core.paging.page_rows import (
    KEYS,
    MAX_RANK,
    START,
    Kind,
    Page,
    PagesFailed,
    Totals,
    common_digest,
    digest,
)
from flowplane_engine.core.tables.instances import ElementInstance, Job
from flowplane_engine.core.tables.message_buffer import reaches
from flowplane_engine.core.tables.topics import FEW_ENTRIES

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from flowplane_engine.core.paging.page_rows import PageStore, Tally
    from flowplane_engine.core.records.requests import Controls, Subscribe
    from flowplane_engine.core.tables.instances import MessageSubscription, Wait
    from flowplane_engine.core.tables.job_queue import JobQueue
    from flowplane_engine.core.tables.message_buffer import Message, MessageBuffer
    from flowplane_engine.core.tables.process_versions import ProcessVersions
    from flowplane_engine.core.tables.topics import Subscriptions, Topic

# One lookup stops when it has brought this much into memory.
MAX_LOADED_BYTES: Final = 8 * 1024 * 1024
_PORTION: Final = 64
_MAX_CURSORS: Final = 1000


class _Tables(Protocol):
    """What paging uses of `State`."""

    now: int
    last_key: int
    last_rank: int
    paused: frozenset[str]
    controls: Controls
    processes: ProcessVersions
    instances: dict[int, ElementInstance]
    waits: dict[int, Wait]
    messages: MessageBuffer
    ready_jobs: dict[str, JobQueue]
    message_subscriptions: Subscriptions[MessageSubscription]
    remote_subscriptions: Subscriptions[Subscribe]

    def set_paged_jobs(self, job_type: str, count: int) -> None: ...
    def drop_tree(self, instances: Iterable[ElementInstance]) -> None: ...
    def index_root(self, instance: ElementInstance) -> None: ...
    def restore_wait(self, wait: Wait, rank: int | None) -> None: ...
    def restore_message(self, message: Message) -> None: ...


class Pages:
    """The part of a state that is on disk.

    Attributes:
        loaded_bytes, loaded_pages: the size in memory and the number of all pages that were loaded so far.
        is_intact: false after a failure has left a page neither on disk nor in memory.
        failed_pages: those that could not be loaded. Their due times are passed over until `retry_failed`.
        pinned: the trees that stay in memory while a snapshot is loaded.
    """

    store: PageStore

    def __init__(self, state: _Tables) -> None:
        self.totals = Totals()
        self.loaded_bytes = self.loaded_pages = 0
        self.is_from_checkpoint = False
        self.is_intact = True
        self.failed_pages: set[int] = set()
        self.pinned: set[int] = set()
        self._state = state
        # Caches the earliest due entry of each group of waits.
        self._first_due: dict[tuple[str, ...], list[tuple[int, int, int]]] = {}
        # For topics with many messages, by process: the key up to which the disk has no new message for the process.
        self._cursors: dict[Topic, dict[str, int]] = {}

    def adopt(self, totals: Totals) -> None:
        """Continue with a store that has pages."""
        self.totals = totals
        self.is_from_checkpoint = True
        self._state.last_rank = max(self._state.last_rank, totals.last_rank)
        for (name,), size in self.count("unreceived").items():
            self._state.messages.count_unreceived(name, size)
        self.count_jobs()

    def count(self, *kind: str) -> Mapping[tuple[str, ...], int]:
        """Return the totals of a kind (`page_rows.describe`)."""
        return self.totals.counts.get(kind, {})

    def count_jobs(self) -> None:
        """Tell the job queues how many ready jobs are on disk and not paused."""
        for kind in self.totals.counts:
            if kind[0] == "jobs":
                self._count_jobs(kind[1])

    def _count_jobs(self, job_type: str) -> None:
        paused = self._state.paused
        counts = self.count("jobs", job_type)
        self._state.set_paged_jobs(job_type, sum(count for group, count in counts.items() if paused.isdisjoint(group)))

    # Out --------------------------------------------------------------------------------------------------------------

    def store_tree(self, root: ElementInstance) -> None:
        """Page out a tree, between two commands."""
        self.put(self.make_tree_page(root))
        self._state.drop_tree(list(root.walk()))
        self.totals.last_rank = self._state.last_rank

    def make_tree_page(self, root: ElementInstance) -> Page:
        """Return the rows of a tree that is in memory."""
        page = Page(root.key, Kind.TREES, self.totals.shift, tree_size=root.tree_size)
        for instance in root.walk():
            page.instances += row_mapping.list_instance_rows(instance)
            for wait in instance.waits:
                page.waits.append(row_mapping.make_wait_row(wait))
                if type(wait) is Job:
                    page.ranks[wait.key] = wait.rank
        return page

    def store_message(self, message: Message) -> None:
        """Page out a message."""
        self.put(Page(message.key, Kind.MESSAGES, self.totals.shift, messages=[row_mapping.make_message_row(message)]))
        self._state.messages.remove(message.key)
        cursors = self._cursors.get((message.name, message.correlation_key), {})
        for process_id in cursors.keys() - message.received_by:
            cursors[process_id] = min(cursors[process_id], message.key - 1)

    def store_remote(self, subscription: Subscribe) -> None:
        """Page out a remote subscription that is alone in its topic. Only memory knows the order of several."""
        self.put(Page(subscription.key, Kind.REMOTE, 0, remote_subscriptions=[subscription]))
        self._state.remote_subscriptions.remove((subscription.name, subscription.correlation_key), subscription.key)

    def put(self, page: Page) -> None:
        """Write a page whose rows leave memory."""
        entries, tallies = page_rows.describe(page, self._state.processes.read_id)
        self.store.put(page.key, page.kind, page_rows.encode_page(page), entries)
        self._tally(tallies, 1)

    def drop(self, page: Page) -> None:
        """Delete a page without loading it."""
        entries, tallies = page_rows.describe(page, self._state.processes.read_id)
        self.store.delete(page.key, entries)
        self._tally(tallies, -1)

    def _tally(self, tallies: list[Tally], sign: int) -> None:
        self.totals.add(tallies, sign)
        for kind, group, amount in tallies:
            if kind[0] == "jobs":
                self._count_jobs(kind[1])
            elif kind[0] == "due":
                self._first_due.pop(group, None)
            elif kind[0] == "unreceived":
                self._state.messages.count_unreceived(group[0], sign * amount)

    # In ---------------------------------------------------------------------------------------------------------------

    def load(self, key: int) -> None:
        """Load the element instance, wait or message with a key."""
        if self.totals.pages and (page := self.find_page(key)):
            self.take(page)

    def load_named(self, *name: str) -> None:
        """Load all pages that the index has under a name. The name must have few entries."""
        for _, _, page in self.list_entries(*name):
            self.take(page)

    def load_jobs(self, job_type: str, limit: int) -> int:
        """Load the first ready jobs. Return how many jobs at the head of the queue are now sure to be in memory."""
        in_memory = [(job.rank, job.key, 0) for job in self._state.ready_jobs[job_type].list_first(limit)]
        on_disk = []
        for group in self.count("jobs", job_type):
            if self._state.paused.isdisjoint(group):
                on_disk += self._find_first(common_digest("jobs", job_type, *group), max(limit, 1))
        return self._take_some(page for _, _, page in sorted(in_memory + on_disk)[:limit])

    def load_subscribers(self, topic: Topic, business_id: str = "") -> None:
        """Load the first few subscriptions of each process for a message, which may have a business id."""
        if not self.totals.pages:
            return
        self.load_remote(topic)
        name = digest("subscribers", *topic, business_id) if business_id else digest("subscribers", *topic)
        after = START
        while entries := self.store.find(name, after, _PORTION):
            rank, key, _ = entries[0]
            queues = self._state.message_subscriptions.by_process(topic, business_id).items()
            in_memory: Iterable[int] = next(
                (queue for process_id, queue in queues if common_digest(process_id) == rank), ()
            )
            if key < _find_last(in_memory, FEW_ENTRIES):
                self._take_some(page for other, _, page in entries if other == rank)
            after = rank, MAX_RANK

    def load_remote(self, topic: Topic) -> None:
        """Load a topic's remote subscription."""
        if self.count("remote"):
            self.load_named("remote", *topic)

    def load_messages(
        self, process_id: str, topic: Topic, after: int, count: int, at: int = 0, *, business_id: str | None = None
    ) -> None:
        """Load the first `count` messages after a key that a process has not got, unless they are too large.

        For `business_id`, see `reaches`.
        """
        if topic[:1] not in self.count("messages"):
            return
        # A read for one business id, after a key or at an earlier time has its own cursor: it skips other messages.
        if business_id is not None and topic[:1] in self.count("messages with ids"):
            reader = f"{process_id}/{after}/{at}/{business_id}"
        elif after or at:
            reader = f"{process_id}/{after}/{at}"
        else:
            reader = process_id
        state = self._state
        now = at or state.now
        cursor = max(self._cursors.get(topic, {}).get(reader, 0), after)
        in_memory = (
            message.key
            for message in state.messages.list_new_for(process_id, topic)
            if message.expires_at > now and reaches(message, business_id)
        )
        before = _find_last((key for key in in_memory if key > after), count)
        last_byte = self.loaded_bytes + MAX_LOADED_BYTES
        read = 0
        loaded = 0
        for _, key, _ in self.list_entries("messages", *topic, after=cursor):
            if key > before or loaded >= max(count, _PORTION) or self.loaded_bytes > last_byte:
                break
            (row,) = self.read(key).messages
            cursor = key
            read += 1
            if process_id not in row.received_by and row.expires_at > now and reaches(row, business_id):
                self.take(key)
                loaded += 1
        if read - loaded > FEW_ENTRIES:
            if len(self._cursors) > _MAX_CURSORS:
                self._cursors.clear()
            self._cursors.setdefault(topic, {})[reader] = cursor

    def load_receivers(self, signal: str, after: int, limit: int) -> float:
        """Load a signal's next subscriptions. Return the key up to which all are in memory."""
        entries = list(islice(self.list_entries("signals", signal, after=after), limit + 1))
        count = self._take_some(page for _, _, page in entries[:limit])
        if count < len(entries):
            return entries[count][1] - 1
        return inf

    def find_due(self, *, with_timers: bool) -> tuple[int, int, int] | None:
        """Return the earliest due time on disk that no pause holds, with the keys of its item and of its page."""
        entries = []
        for group in self.count("due"):
            if with_timers or not group:
                first = self._first_due.get(group)
                if first is None or (first and first[0][2] in self.failed_pages):
                    first = self._first_due[group] = self._find_loadable(common_digest("due", *group))
                if first and not self._is_paused(group, first[0][0] - self.totals.shift):
                    entries += first
        if not entries:
            return None
        due, key, page = min(entries)
        return due - self.totals.shift, key, page

    def _is_paused(self, group: tuple[str, ...], due: int) -> bool:
        return not (self._state.paused.isdisjoint(group) or self._state.controls.skip_pauses(group, due))

    def retry_failed(self) -> None:
        """Let the pages that could not be loaded become due again."""
        self.failed_pages.clear()
        self._first_due.clear()

    def _find_loadable(self, name: int) -> list[tuple[int, int, int]]:
        first = self._find_first(name, 1)
        while first and first[0][2] in self.failed_pages:
            first = self.store.find(name, first[0][:2], 1)
        return first

    def _find_first(self, name: int, limit: int) -> list[tuple[int, int, int]]:
        if entries := self.store.find(name, START, limit):
            return entries
        raise self.store.give_up("an entry is missing")

    def _take_some(self, pages: Iterable[int]) -> int:
        count = 0
        last_byte = self.loaded_bytes + MAX_LOADED_BYTES
        for page in pages:
            if self.loaded_bytes > last_byte:
                break
            if page:
                self.take(page)
            count += 1
        return count

    def take(self, key: int) -> None:
        """Load a page."""
        state = self._state
        # Several entries may lead to one tree.
        if key in state.instances:
            return
        # All rows are built before anything changes, so that a defect there leaves the page on disk.
        self.failed_pages.add(key)
        page = page_rows.decode_page(self.store.read(key))
        entries, tallies = page_rows.describe(page, state.processes.read_id)
        page.adjust_times(self.totals.shift)
        active: dict[int, ElementInstance] = {}
        for _ in row_mapping.build_instances(state.processes, active, page.instances):
            pass
        waits = [row_mapping.build_wait(active[row.owner_key], row) for row in page.waits]
        messages = list(map(row_mapping.build_message, page.messages))
        self.failed_pages.remove(key)
        self.is_intact = False
        self.store.delete(key, entries)
        self.loaded_pages += 1
        if page.kind is Kind.TREES:
            state.instances.update(active)
            state.index_root(active[key])
            for wait in waits:
                state.restore_wait(wait, page.ranks.get(wait.key))
            self.loaded_bytes += active[key].tree_size
        for message in messages:
            state.restore_message(message)
            self.loaded_bytes += message.size
        for subscription in page.remote_subscriptions:
            state.remote_subscriptions.add(subscription)
        self._tally(tallies, -1)
        self.is_intact = True

    # Reading without loading ------------------------------------------------------------------------------------------

    def find_page(self, key: int) -> int:
        """Return the key of the page on disk that has an element instance, wait or message, or 0."""
        state = self._state
        if not 0 < key <= state.last_key or key in state.instances or key in state.waits or key in state.messages:
            return 0
        if not self.totals.pages:
            return 0
        found = self.store.find(KEYS, (0, key - 1), 1)
        if found and found[0][1] == key:
            return found[0][2]
        return 0

    def find_first_rank(self, job_type: str) -> int:
        """Return the first rank among a type's ready jobs on disk. A failure of the store gives 0, as in `has`."""
        groups = filter(self._state.paused.isdisjoint, self.count("jobs", job_type))
        try:
            return min(self._find_first(common_digest("jobs", job_type, *group), 1)[0][0] for group in groups)
        except PagesFailed:
            return 0

    def find_suspended_since(self) -> int:
        """Return the earliest `Suspension.behind_since` on disk, or 0."""
        if not self.count("suspended"):
            return 0
        ((time, _, _),) = self._find_first(common_digest("suspended"), 1)
        return max(time - self.totals.shift, 1)

    def has(self, key: int) -> bool:
        """Return whether a key is on disk. A failure of the store gives False, and the next batch meets it again."""
        try:
            return bool(self.find_page(key))
        except PagesFailed:
            return False

    def list_entries(self, *name: str, after: int = 0) -> Iterator[tuple[int, int, int]]:
        """Yield a name's index entries after a key. This works only for names whose entries all have the rank 0."""
        while self.totals.pages:
            entries = self.store.find(digest(*name), (0, after), _PORTION)
            yield from entries
            if len(entries) < _PORTION:
                return
            after = entries[-1][1]

    def read(self, key: int) -> Page:
        """Return a page that is on disk."""
        return page_rows.decode_page(self.store.read(key)).adjust_times(self.totals.shift)

    @contextmanager
    def copying_tree(self, key: int) -> Iterator[list[ElementInstance]]:
        """Provide read-only copies of the active instances of a tree on disk, with their waits."""
        page = self.read(key)
        active: dict[int, ElementInstance] = {}
        built = list(row_mapping.build_instances(self._state.processes, active, page.instances))
        for row in page.waits:
            active[row.owner_key].waits += (row_mapping.build_wait(active[row.owner_key], row),)
        try:
            yield list(active.values())
        finally:
            for instance in built:
                instance.unlink()

    def copy_waits(self, key: int) -> dict[int, Wait]:
        """Return the waits of a tree on disk, with their owners and the scopes around them, only to be read."""
        page = self.read(key)
        instances: dict[int, ElementInstance] = {}
        for instance in list(row_mapping.build_instances(self._state.processes, instances, page.instances)):
            instance.unlink()
        return {row.key: row_mapping.build_wait(instances[row.owner_key], row) for row in page.waits}


def _find_last(keys: Iterable[int], count: int) -> float:
    return next(islice(keys, count - 1, None), inf)
