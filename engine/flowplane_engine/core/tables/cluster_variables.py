"""The cluster variables. Each partition has all of them, so that an expression never waits for another partition."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.languages.feel import decode_json

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.core.records.requests import ClusterVariable, SetClusterVariables


class ClusterVariables:
    """One state of the variables. A change makes a new object.

    Attributes:
        by_name: the variables, by their names and by whether they are the default tenant's.
        platform: what expressions read as `camunda`, or None without variables.
    """

    def __init__(self, variables: Iterable[ClusterVariable] = ()) -> None:
        latest = {(it.name, it.is_of_tenant): it for it in variables}
        self.by_name = {name: latest[name] for name in sorted(latest) if latest[name].value}
        self.rows = list(self.by_name.values())
        self.platform: dict[str, Any] | None = None
        if self.rows:
            cluster = {it.name: decode_json(it.value) for it in self.rows if not it.is_of_tenant}
            tenant = {it.name: decode_json(it.value) for it in self.rows if it.is_of_tenant}
            self.platform = {"vars": {"cluster": cluster, "tenant": tenant, "env": cluster | tenant}}

    def apply(self, change: SetClusterVariables) -> ClusterVariables:
        """Return the state after a change."""
        if change.is_complete:
            return ClusterVariables(change.variables)
        return ClusterVariables([*self.rows, *change.variables])
