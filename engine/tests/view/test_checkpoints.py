"""A copy of the view's files must not spread damage."""

import sqlite3
from contextlib import closing

from flowplane_engine.protocol.messages import EVENTS_FILE
from flowplane_engine.view.checkpoint import take_checkpoint
from flowplane_engine.view.history.tables.database import open_database, shrink_file


def test_a_file_with_a_damaged_page_that_nothing_has_read_is_left_out(tmp_path):
    (file := tmp_path / EVENTS_FILE).parent.mkdir()
    (target := tmp_path / "copy").mkdir()
    with closing(sqlite3.connect(file)) as database:
        database.execute("CREATE TABLE events AS SELECT 'old' AS content")
    assert take_checkpoint(tmp_path, "", target).sizes
    file.write_bytes(file.read_bytes()[:-4096] + b"x" * 4096)

    checkpoint = take_checkpoint(tmp_path, "", target)

    assert (checkpoint.damaged_files, checkpoint.sizes, list(target.iterdir())) == ([EVENTS_FILE], {}, [])


def test_the_view_does_not_wait_for_a_reader_of_its_file(tmp_path):
    with closing(open_database(file := tmp_path / "view.db")) as database, closing(sqlite3.connect(file)) as reader:
        # Waiting would outlast the test's timeout.
        database.execute("PRAGMA busy_timeout = 3600000")
        reader.executescript("BEGIN; SELECT * FROM source")
        database.execute("CREATE TABLE later (content)")
        assert not shrink_file(database)
        reader.rollback()
        assert shrink_file(database)
