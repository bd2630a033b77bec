"""Damage that no query meets."""

import sqlite3
from contextlib import closing


def damage_unread_page(file):
    with closing(sqlite3.connect(file)) as database:
        database.execute("CREATE TABLE unread AS SELECT 'a row'")
        query = "SELECT (rootpage - 1) * page_size FROM sqlite_master, pragma_page_size WHERE name = 'unread'"
        (offset,) = database.execute(query).fetchone()
    with file.open("r+b") as opened:
        opened.seek(offset)
        opened.write(b"damage" * 100)
