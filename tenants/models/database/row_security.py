"""The terms in which each app's `policies.py` says which rows the web role may reach.

Each table that is listed there has row-level security, and a policy that lets the system role reach all its rows.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal

# What `tenants.scoping.scope` has told the database about the caller. Each is NULL until then, and matches no row.
ORGANIZATION = "NULLIF(current_setting('flowplane.organization', true), '')::uuid"
USER = "NULLIF(current_setting('flowplane.user', true), '')::uuid"
PRESENTED = "NULLIF(current_setting('flowplane.presented', true), '')"

IS_OWN = f"organization_id = {ORGANIZATION}"


@dataclass(frozen=True, slots=True)
class Policy:
    """One policy of a table. A row is reached if any policy allows it, and every restrictive one does.

    Attributes:
        name: the end of its name, which begins with the table's.
        using: the condition on the rows that exist. A subquery in it obeys the policies of its own table.
        check: the condition on the rows that are written. Without one, PostgreSQL applies `using`.
    """

    name: str
    command: Literal["ALL", "SELECT", "INSERT", "UPDATE", "DELETE"] = "ALL"
    using: str = ""
    check: str = ""
    is_restrictive: bool = False
    role: str = "flowplane_app"

    def to_sql(self, table: str) -> str:
        """Return the statement that creates the policy."""
        kind = "RESTRICTIVE" if self.is_restrictive else "PERMISSIVE"
        sql = f"CREATE POLICY {table}_{self.name} ON {table} AS {kind} FOR {self.command} TO {self.role}"
        if self.using:
            sql += f" USING ({self.using})"
        if self.check:
            sql += f" WITH CHECK ({self.check})"
        return sql


SYSTEM_POLICY = Policy("system", using="true", check="true", role="flowplane_system")
# The usual case: a request reaches the rows of its own organization.
OWN_ROWS = (Policy("app", using=IS_OWN, check=IS_OWN),)


def per_command(*, own: str = IS_OWN, also_reads: str = "") -> tuple[Policy, ...]:
    """Return policies by which a request reads and writes its `own` rows, and only reads some others."""
    return (
        Policy("seen", "SELECT", using=f"{own} OR {also_reads}" if also_reads else own),
        Policy("made", "INSERT", check=own),
        Policy("changed", "UPDATE", using=own, check=own),
        Policy("removed", "DELETE", using=own),
    )
