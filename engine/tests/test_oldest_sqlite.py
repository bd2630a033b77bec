"""Python uses the system's SQLite, and RHEL 9 has 3.34. The engine's statements use nothing that came later."""

import re
from pathlib import Path

import flowplane_engine

NEWER_SYNTAX = re.compile(
    r"\b((?<!\.)RETURNING(?! =)|AS (NOT )?MATERIALIZED|ON CONFLICT\s+DO\s+UPDATE|DROP COLUMN|(RIGHT|FULL)( OUTER)? JOIN"
    r"|IS (NOT )?DISTINCT FROM|(unixepoch|octet_length|string_agg|concat_ws|unhex|jsonb\w*)\()|\) STRICT| ->> "
)


def test_no_statement_needs_a_newer_sqlite():
    files = Path(flowplane_engine.__file__).parent.rglob("*.py")
    assert [(file.name, found[0]) for file in files for found in NEWER_SYNTAX.finditer(file.read_text())] == []
