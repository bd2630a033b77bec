"""Gives engines page files, and pages out without a budget."""

from contextlib import ExitStack
from itertools import count

from flowplane_engine.core.state.listings import list_roots
from flowplane_engine.core.tables import snapshot_rows as rows
from flowplane_engine.storage.page_file import PageFile


class Stores(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self._folders = (folder / str(number) for number in count())

    def attach(self, engine):
        self.prepare(engine.state)
        return engine

    def prepare(self, state):
        state.pages.store = PageFile(next(self._folders))
        self.callback(state.pages.store.close)
        return lambda _: page_out(state)


def page_out(state, random=None):
    """Page out all that can be, or a random part of it."""
    pages = state.pages
    items = [(pages.store_tree, it) for it in list_roots(state) if it.key not in state.stopped]
    items += [(pages.store_message, it) for it in state.messages.values()]
    items += [(pages.store_remote, *it.values()) for it in state.remote_subscriptions.values() if len(it) == 1]
    state.attachments.page_out()
    for store, item in items:
        if random is None or random.random() < 0.2:
            store(item)


def read_rows(engine):
    """Return the rows of a snapshot, in an order that does not depend on paging."""
    tables = rows.read_tables(engine.snapshot())
    return {
        name: sorted(rows.unpack(getattr(tables, name), getattr(rows, name.upper())), key=lambda row: row.key)
        for name in ("instances", "waits", "messages", "remote_subscriptions")
    }
