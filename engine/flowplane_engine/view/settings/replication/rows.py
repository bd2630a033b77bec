"""A table of the view's file that the log cannot rebuild, as entries of neighbouring rows."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

import msgspec

from flowplane_engine.view.history.tables.database import sync_commits, transaction
from flowplane_engine.view.settings.replication.part import Origin, Part

if TYPE_CHECKING:
    import sqlite3


class Table(NamedTuple):
    """A replicated table.

    Attributes:
        span: how many consecutive row ids share an entry. It is part of the backup format.
        watched: the columns whose updates are worth a write; all by default.
        from_replica, from_backup: assignments that adapt rows to this file.
        is_copied: a new cluster that is made from a backup gets the rows too.
    """

    name: str
    span: int
    watched: str = ""
    from_replica: str = ""
    from_backup: str = ""
    is_copied: bool = False


class Rows(Part):
    """An entry names its columns, so a later release may add some. Temporary triggers note the changes."""

    def __init__(self, database: sqlite3.Connection, table: Table) -> None:
        self.kind = name = table.name
        self._database = database
        self._table = table
        self._columns = [column for (column,) in database.execute("SELECT name FROM pragma_table_info(?)", (name,))]
        self._changed: set[int] = set()
        self._in_entry = f"rowid BETWEEN ?1 * {table.span} AND (?1 + 1) * {table.span} - 1"
        database.create_function(f"note_{name}", 1, self._changed.add)
        if table.watched:
            update = f"UPDATE OF {table.watched}"
        else:
            update = "UPDATE"
        for number, (event, row) in enumerate((("INSERT", "new"), (update, "new"), ("DELETE", "old"))):
            database.execute(
                f"CREATE TEMP TRIGGER replicate_{name}_{number} AFTER {event} ON {name} "
                f"BEGIN SELECT note_{name}({row}.rowid / {table.span}); END"
            )

    def list_ids(self) -> set[str]:
        """See `Part`."""
        query = f"SELECT DISTINCT rowid / {self._table.span} FROM {self.kind}"
        return {str(number) for (number,) in self._database.execute(query)}

    def take_changed(self) -> set[str]:
        """See `Part`."""
        changed = set(map(str, self._changed))
        self._changed.clear()
        return changed

    def read(self, entry_id: str) -> bytes:
        """See `Part`."""
        query = f"SELECT rowid, * FROM {self.kind} WHERE {self._in_entry} ORDER BY rowid"
        rows = self._database.execute(query, (int(entry_id),)).fetchall()
        if rows:
            return msgspec.msgpack.encode((self._columns, rows))
        return b""

    def write(self, entry_id: str, content: bytes, origin: Origin) -> bool:
        """See `Part`. Another cluster's alerts and repairs are not this one's."""
        present = self.read(entry_id)
        database = self._database
        number = (int(entry_id),)
        is_foreign = origin is Origin.OTHER_CLUSTER and not self._table.is_copied
        if present == content or is_foreign or (present and origin is Origin.REPLICA):
            return False
        if content:
            columns, rows = msgspec.msgpack.decode(content, type=tuple[list[str], list[Any]])
        else:
            columns = []
            rows = []
        known = ["rowid", *(column for column in self._columns if column in columns)]
        with transaction(database):
            database.execute(f"DELETE FROM {self.kind} WHERE {self._in_entry}", number)
            database.executemany(
                f"REPLACE INTO {self.kind} ({', '.join(known)}) VALUES (:{', :'.join(known)})",
                (dict(zip(["rowid", *columns], row, strict=True)) for row in rows),
            )
            if assignments := self._table.from_backup if origin is Origin.BACKUP else self._table.from_replica:
                database.execute(f"UPDATE {self.kind} SET {assignments} WHERE {self._in_entry}", number)
        return True

    def sync(self) -> None:
        """See `Part`."""
        sync_commits(self._database)
