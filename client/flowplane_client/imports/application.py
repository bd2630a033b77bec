"""The part of the source that an import takes: one tenant's processes, or some of them, and all decisions and forms."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

from flowplane_client.errors import InvalidRequest
from flowplane_client.imports.source import Json, Source, split_into


@dataclass(frozen=True)
class Selection:
    """What the user has said about the application.

    Attributes:
        tenant_id: "" for the models without a tenant, and None if the source has to have just one choice.
        form_versions: the rising numbers of all versions that the source has of a form, by the form's id.
    """

    tenant_id: str | None = None
    process_keys: tuple[str, ...] = ()
    form_versions: dict[str, list[int]] = field(default_factory=dict)


class Application:
    """The chosen definitions, as the source has them now.

    Attributes:
        processes, other_processes, decisions: the source's rows by their ids.
    """

    def __init__(self, source: Source, selection: Selection) -> None:
        self.source = source
        processes = list(source.list_rows("process-definition"))
        decisions = list(source.list_rows("decision-definition"))
        keys = selection.process_keys
        named = [it for it in processes if not keys or it["key"] in keys]
        self.tenant_id = selection.tenant_id
        if self.tenant_id is None:
            self.tenant_id = _choose_tenant(named or decisions)
        self.process_keys = keys
        self.form_versions = selection.form_versions
        self.processes = {it["id"]: it for it in named if self.is_of_tenant(it)}
        self.other_processes = {it["id"]: it for it in processes if it["id"] not in self.processes}
        self.decisions = {it["id"]: it for it in decisions if self.is_of_tenant(it)}

    def check_selection(self) -> None:
        """Raise `InvalidRequest` if the user has named something that the source lacks."""
        place = f"with the tenant id “{self.tenant_id}”" if self.tenant_id else "without a tenant id"
        if missing := set(self.process_keys) - {it["key"] for it in self.processes.values()}:
            raise InvalidRequest(f"The source has no process “{min(missing)}” {place}.")
        if not self.processes and not self.decisions:
            raise InvalidRequest(f"The source shows no process or decision {place}. Its user may lack the rights.")

    def is_of_tenant(self, row: Json) -> bool:
        """Return whether a definition, deployment or instance has the chosen tenant id."""
        return (row.get("tenantId") or "") == self.tenant_id

    def list_used(self) -> list[str]:
        """Return the ids of all the source's definitions that have instances."""
        return sorted(it["id"] for it in self.source.read("process-definition/statistics") if it["instances"])

    def list_instances(self, **conditions: Any) -> Iterator[Json]:
        """Yield the rows of the chosen processes' instances, definition by definition."""
        for definition_id in self.list_used():
            if definition_id in self.processes:
                yield from self.source.list_rows("process-instance", processDefinitionId=definition_id, **conditions)

    def count_roots(self) -> int:
        """Count the top-level instances."""
        return sum(
            self.source.read("process-instance/count", processDefinitionId=it, rootProcessInstances=True)["count"]
            for it in self.list_used()
            if it in self.processes
        )

    def list_outside_callers(self) -> set[str]:
        """Return the keys of other processes whose instances wait for a chosen one. They would wait forever."""
        keys: set[str] = set()
        if self.other_processes.keys().isdisjoint(self.list_used()):
            return keys
        for ids in split_into(500, (instance["id"] for instance in self.list_instances())):
            roots = {it["id"] for it in self.source.find_instances(ids, rootProcessInstances=True)}
            for called in set(ids) - roots:
                callers = (
                    it["definitionId"] for it in self.source.list_rows("process-instance", subProcessInstance=called)
                )
                keys.update(self.other_processes[it]["key"] for it in callers if it in self.other_processes)
        return keys


def _choose_tenant(definitions: list[Json]) -> str:
    tenants = sorted({str(it.get("tenantId") or "") for it in definitions})
    if len(tenants) > 1:
        choices = ", ".join(f"--tenant '{tenant}'" for tenant in tenants)
        raise InvalidRequest(f"The source has several tenants, and a cluster serves one. Add one of: {choices}.")
    return "".join(tenants)
