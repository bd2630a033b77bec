"""Reads the functions, triggers and policies of a database, as the statements that create and drop each."""

from __future__ import annotations

from dataclasses import dataclass

from psycopg import Connection
from psycopg.rows import TupleRow

Database = Connection[TupleRow]

# A replaced function keeps its rights, so these are always stated in full.
_FUNCTIONS = """
    SELECT oid::regprocedure::text, proname,
        rtrim(pg_get_functiondef(oid), E'\\n') || format(
            E';\\nREVOKE EXECUTE ON ROUTINE %s FROM PUBLIC, flowplane_app, flowplane_system', oid::regprocedure
        ) || coalesce(
            format(E';\\nGRANT EXECUTE ON ROUTINE %s TO ', oid::regprocedure) || (
                SELECT string_agg(CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END, ', '
                    ORDER BY grantee)
                FROM aclexplode(coalesce(proacl, acldefault('f', proowner))) WHERE grantee <> proowner
            ),
            ''
        ),
        format('DROP ROUTINE %s', oid::regprocedure)
    FROM pg_proc
    WHERE pronamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)
"""
_TRIGGERS = """
    SELECT format('%I on %s', tgname, tgrelid::regclass), tgrelid::regclass::text,
        pg_get_triggerdef(oid, true) || CASE tgenabled WHEN 'O' THEN '' ELSE format(
            E';\\nALTER TABLE %s %s TRIGGER %I',
            tgrelid::regclass,
            CASE tgenabled WHEN 'D' THEN 'DISABLE' WHEN 'R' THEN 'ENABLE REPLICA' ELSE 'ENABLE ALWAYS' END,
            tgname
        ) END,
        format('DROP TRIGGER %I ON %s', tgname, tgrelid::regclass)
    FROM pg_trigger WHERE NOT tgisinternal
"""
_POLICIES = """
    SELECT format('%I on %I', policyname, tablename), tablename,
        format('CREATE POLICY %I ON %I AS %s FOR %s TO ', policyname, tablename, permissive, cmd)
            || array_to_string(roles, ', ')
            || coalesce(E'\\n    USING (' || qual || ')', '')
            || coalesce(E'\\n    WITH CHECK (' || with_check || ')', ''),
        format('DROP POLICY %I ON %I', policyname, tablename)
    FROM pg_policies
"""
_ROW_SECURITY = """
    SELECT format('of %I', relname), relname,
        format('ALTER TABLE %I ENABLE ROW LEVEL SECURITY', relname)
            || CASE WHEN relforcerowsecurity THEN ', FORCE ROW LEVEL SECURITY' ELSE '' END,
        format('ALTER TABLE %I DISABLE ROW LEVEL SECURITY, NO FORCE ROW LEVEL SECURITY', relname)
    FROM pg_class WHERE relrowsecurity
"""
FUNCTION = "function"
# In the order of their creation.
_QUERIES = {FUNCTION: _FUNCTIONS, "trigger": _TRIGGERS, "policy": _POLICIES, "row-level security": _ROW_SECURITY}


@dataclass(frozen=True, slots=True)
class DatabaseObject:
    """One object. `subject` is a function's name or else its table's, and so begins with an app's label."""

    kind: str
    name: str
    subject: str
    create: str
    drop: str

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"


Objects = dict[str, DatabaseObject]


def read_objects(database: Database) -> Objects:
    """Return all objects by their description, in an order in which they can be created."""
    found = [DatabaseObject(kind, *row) for kind, query in _QUERIES.items() for row in sorted(database.execute(query))]
    return {str(item): item for item in found}


def write_script(before: Objects, after: Objects) -> str:
    """Return the SQL that turns the first objects into the second. It has a whole copy of each that differs."""
    changed = [item for key, item in after.items() if before.get(key) != item]
    outdated = [item for key, item in reversed(before.items()) if after.get(key) != item]
    # A function is replaced rather than dropped, because triggers and policies may depend on it.
    statements = [item.drop for item in outdated if item.kind != FUNCTION]
    statements += [item.create for item in changed]
    statements += [item.drop for item in outdated if item.kind == FUNCTION and str(item) not in after]
    if any(item.kind == FUNCTION for item in changed):
        # Otherwise a function in SQL could not be created before another that it calls.
        statements.insert(0, "SET LOCAL check_function_bodies = off")
    return "\n".join(f"{statement};\n" for statement in statements)
