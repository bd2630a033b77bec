"""Serializes the whole state. A snapshot only speeds up replay: the log's events produce the same state."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator
from itertools import chain
from typing import Final, TypeAlias

from flowplane_engine.core.paging import row_mapping
from flowplane_engine.core.paging.key_pages import add_key_pages
from flowplane_engine.core.paging.page_rows import PageStore, Totals, add_pages
from flowplane_engine.core.records.events import ControlsChanged, RemoteSubscribed
from flowplane_engine.core.state.state import State
from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.core.tables.cluster_variables import ClusterVariables
from flowplane_engine.core.tables.instances import FEW_CHILDREN, ElementInstance
from flowplane_engine.core.tables.outbox import Outbox

# Gets a state, and returns a function that may page out whenever it is told that the state has grown by some bytes.
Prepare: TypeAlias = Callable[[State], Callable[[int], None]]
# About what a row takes in a snapshot, besides its variables.
_ROW_BYTES: Final = 64


def list_tables(state: State) -> rows.Tables:
    """Return the state for `write_tables`. It must not change until it is written."""
    tables = list_memory(state)
    pages = state.pages
    if pages.totals.is_used:
        return add_store(tables, pages.store, pages.totals)
    return tables


def add_store(tables: rows.Tables, store: PageStore, totals: Totals) -> rows.Tables:
    """Add all that is paged out to the tables of `list_memory`."""
    return add_key_pages(add_pages(tables, store, totals), store, totals)


def list_memory(state: State) -> rows.Tables:
    """Like `list_tables`, but without what is paged out."""
    # The element instance that represents a process definition has no row.
    instances = (instance for instance in state.instances.values() if instance.key != instance.element.process.key)
    return rows.Tables(
        state.partition,
        state.last_key,
        state.now,
        state.started_by_hour,
        rows.pack(map(state.processes.read_row, state.processes)),
        rows.pack(chain.from_iterable(map(row_mapping.list_instance_rows, instances))),
        rows.pack(map(row_mapping.make_wait_row, state.waits.values())),
        rows.pack(map(row_mapping.make_message_row, state.messages.values())),
        [
            rows.PartitionRow(other, state.received[other], outbox.sent, list(outbox.pending))
            for other, outbox in state.outboxes.items()
        ],
        rows.pack(chain.from_iterable(remote.values() for _, remote in sorted(state.remote_subscriptions.items()))),
        state.format,
        list(state.resources.by_key.values()),
        state.controls,
        list(state.signals),
        state.partitions,
        state.message_partitions,
        state.freeze,
        start_keys=state.start_keys.make_row(),
        deleted=state.catalogue.deleted,
        attachments=rows.pack(state.attachments.rows.values()),
        pieces=rows.pack(state.attachments.pieces.values()),
        starts_after=dict(sorted(state.starts_after.items())),
        backlogs=list(state.backlogs.values()),
        job_shares=state.job_shares,
        cluster_variables=state.cluster_variables.rows,
        holds=state.holds,
        kept_signals=state.kept_signals,
        suspension_marks=dict(sorted(state.suspension_marks.items())),
        loans=state.loans,
        shared_topics=sorted(state.shared_topics),
        deferred_requests=state.deferred_requests,
        erased_roots=sorted(state.erased_roots),
        changes=state.changes,
        import_ledger=state.import_ledger,
        deployments=list(state.deployments.values()),
        untimed_change_at=state.untimed_changes.for_all,
        remote_backlogs=dict(sorted(state.remote_backlogs.items())),
    )


def keep_in_memory(_: State) -> Callable[[int], None]:
    """Page nothing out."""
    return lambda _: None


def load_state(data: bytes | memoryview, prepare: Prepare = keep_in_memory) -> State:
    """Return the state that was saved."""
    tables = rows.read_tables(data)
    state = _load_definitions(tables)
    make_room = prepare(state)
    state.start_keys.load(tables.start_keys, make_room)
    for attachment in rows.unpack(tables.attachments, rows.ATTACHMENTS):
        state.attachments.add(attachment)
        make_room(_ROW_BYTES + len(attachment.properties))
    for piece in rows.unpack(tables.pieces, rows.PIECES):
        state.attachments.add(piece)
        make_room(_ROW_BYTES + len(piece.content))
    _load_trees(state, tables, make_room)
    for row in rows.unpack(tables.messages, rows.MESSAGES):
        state.restore_message(row_mapping.build_message(row))
        make_room(_ROW_BYTES + len(row.variables))
    for remote in rows.unpack(tables.remote_subscriptions, rows.REMOTE_SUBSCRIPTIONS):
        state.apply_all([RemoteSubscribed(remote)])
        make_room(_ROW_BYTES)
    # Loading the controls and incidents has paused nothing.
    state.untimed_changes.clear()
    state.untimed_changes.for_all = tables.untimed_change_at
    return state


def _load_definitions(tables: rows.Tables) -> State:
    state = State(tables.partition, tables.message_partitions or len(tables.other_partitions) + 1)
    state.partitions = tables.partitions or state.partitions
    state.format = tables.format
    state.now = tables.now
    state.started_by_hour = tables.started_by_hour
    state.last_key = state.last_rank = tables.last_key
    state.freeze = tables.freeze
    state.cluster_variables = ClusterVariables(tables.cluster_variables)
    state.restore_shares(tables.job_shares)
    state.changes = tables.changes
    state.import_ledger = tables.import_ledger
    state.deployments = {record.key: record for record in tables.deployments}
    state.holds = tables.holds
    state.kept_signals = tables.kept_signals
    state.suspension_marks = tables.suspension_marks
    state.loans = tables.loans
    state.remote_backlogs = tables.remote_backlogs
    state.shared_topics = set(tables.shared_topics)
    state.deferred_requests = tables.deferred_requests
    state.erased_roots = set(tables.erased_roots)
    state.signals.extend(tables.signals)
    state.apply_all([ControlsChanged(tables.controls), *tables.backlogs])
    for resource in tables.resources:
        state.resources.add(resource)
    for other in tables.other_partitions:
        state.received[other.partition] = other.received
        state.outboxes[other.partition] = Outbox(other.sent, deque(other.pending))
    latest: dict[str, int] = {}
    for process in rows.unpack(tables.processes, rows.PROCESSES):
        state.processes.add(process)
        if process.key not in tables.deleted:
            latest[process.process_id] = max(process.key, latest.get(process.process_id, 0))
    for key, names in tables.deleted.items():
        state.catalogue.add_deleted(key, names)
    for key in sorted(latest.values()):
        state.make_latest(state.processes[key])
    state.latest = {process_id: state.latest[process_id] for process_id in latest}
    # An earlier release's snapshot lacks `starts_after`. With 0, every buffered message can still start its instance.
    defaults = {process_id: dict.fromkeys(names, 0) for process_id, names in state.starts_after.items()}
    state.starts_after = defaults | tables.starts_after
    return state


def _load_trees(state: State, tables: rows.Tables, make_room: Callable[[int], None]) -> None:
    """Read instances and waits side by side, so that most trees are complete before they are paged out."""

    def list_rows() -> Iterator[rows.InstanceRow]:
        size = 0
        for row in rows.unpack(tables.instances, rows.INSTANCES):
            if not row.kept_in:
                make_room(size)
                size = 0
            _load_again(state, row.kept_in or row.parent_key)
            size += _ROW_BYTES + len(row.variables) + sum(map(len, row.items or ()))
            yield row

    def read_until(key: int) -> None:
        for instance in instances:
            state.index_root(instance)
            if instance.key == key:
                return

    instances = row_mapping.build_instances(state.processes, state.instances, list_rows())
    for row in rows.unpack(tables.waits, rows.WAITS):
        key = row.owner_key
        _load_again(state, key)
        if key in state.processes:
            state.instances.setdefault(key, ElementInstance(key, state.processes[key].root, None))
        elif key not in state.instances:
            read_until(key)
        state.restore_wait(row_mapping.build_wait(state.instances[key], row))
        make_room(_ROW_BYTES)
    read_until(0)
    state.pages.pinned.clear()


def _load_again(state: State, key: int) -> None:
    """Load a tree that was paged out before all its rows were read, and keep it in memory if it is wide.

    Wide trees whose rows alternate in the snapshot would otherwise be paged for each row. Such trees were in memory
    together when the snapshot was written, so they fit.
    """
    before = len(state.instances)
    state.pages.load(key)
    if len(state.instances) > before + FEW_CHILDREN:
        state.pages.pinned.add(state.instances[key].root.key)
