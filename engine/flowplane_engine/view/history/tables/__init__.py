"""The tables of the history's SQLite file, and their migrations."""
