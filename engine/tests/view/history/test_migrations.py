"""The history outlasts changes of its tables, and a rollback to release 1.6.0."""

from contextlib import closing

import pytest
from flowplane_engine.view.history.tables.database import HISTORY_TABLES, open_database, read_origin, write_origin
from flowplane_engine.view.history.tables.gaps import add_gap, list_gaps
from flowplane_engine.view.history.tables.migrations import MIGRATIONS, Migration

NOTES = Migration({"notes": "(key INT)"}, {"note": "TEXT"}, ("INSERT INTO notes SELECT key FROM instances",))


@pytest.fixture
def file(tmp_path):
    with closing(open_database(tmp_path / "view.db", "1 0")) as database:
        database.execute("INSERT INTO instances VALUES (7, 1, 'order', 'completed', 1, 2, NULL, NULL, 0)")
    return tmp_path / "view.db"


def test_a_migration_runs_once_and_keeps_the_history_and_the_released_identity(file, monkeypatch):
    monkeypatch.setitem(MIGRATIONS, 1000, NOTES)
    with closing(open_database(file, "1 0")) as database:
        database.execute("INSERT INTO notes VALUES (8)")
    with closing(open_database(file, "1 0")) as database:
        assert database.execute("SELECT key FROM notes").fetchall() == [(7,), (8,)]
        assert database.execute("SELECT identity FROM source").fetchall() == [("1c9f806b 1 0",)]


def test_migrations_run_again_after_an_earlier_release_has_rebuilt_its_tables(file, monkeypatch):
    monkeypatch.setitem(MIGRATIONS, 1000, NOTES)
    with closing(open_database(file, "1 0")) as database:
        add_gap(database, "history", 1, 2)
        add_gap(database, "events", 3, 4)
        database.executescript(
            "DELETE FROM instances; ALTER TABLE elements DROP COLUMN note; DROP TABLE partitions;"
            "CREATE TABLE partitions (id INTEGER PRIMARY KEY, position INT, checksum INT, time INT)"
        )
    with closing(open_database(file, "1 0")) as database:
        assert not database.execute("SELECT key FROM notes UNION SELECT note FROM elements").fetchall()
        assert (list_gaps(database, "history"), list_gaps(database, "events")) == ([], [(3, 4)])


def test_a_file_can_be_given_another_origin(file):
    with closing(open_database(file, None)) as database:
        assert read_origin(database) == "1 0"
        tables = {name for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
        assert tables == {*HISTORY_TABLES, "sqlite_sequence"}
        write_origin(database, "2 5")
    for origin, count in (("2 5", 1), ("3 5", 0)):
        with closing(open_database(file, origin)) as database:
            assert database.execute("SELECT count(*) FROM instances").fetchone() == (count,)
