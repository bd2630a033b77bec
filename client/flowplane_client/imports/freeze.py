"""Suspends the application in the source, and activates it again without what was suspended before."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Self

from flowplane_client.imports.application import Application
from flowplane_client.imports.report import Report
from flowplane_client.imports.source import Json, join_path, split_into


@dataclass(frozen=True)
class EarlierSuspensions:
    """The ids of what was suspended before the import. The cluster keeps them, since the freeze hides them."""

    definitions: frozenset[str]
    job_definitions: frozenset[str]
    instances: frozenset[str]

    @classmethod
    def read(cls, application: Application, report: Report) -> Self:
        """Read a source that is not frozen yet, and report what an import cannot keep."""
        found = cls(
            frozenset(it["id"] for it in application.processes.values() if it["suspended"]),
            frozenset(it["id"] for it in _list_suspended(application, "job-definition")),
            frozenset(it["id"] for it in application.list_instances(suspended=True)),
        )
        for definition_id in sorted(found.definitions):
            report.warn("It is suspended. In the cluster, all but its start timers can start it.", definition_id)
        for it in _list_suspended(application, "job-definition"):
            if it["processDefinitionId"] not in found.definitions:
                message = f"New jobs of “{it['activityId']}” are suspended, but will run in the cluster."
                report.warn(message, it["processDefinitionId"])
        # The source activates a job together with its instance or definition, so an abort would let these run.
        for job in _list_suspended(application, "job"):
            kind = "instance" if job["processInstanceId"] else "definition"
            owner = job["processInstanceId"] or job["processDefinitionId"]
            if owner not in (found.instances if kind == "instance" else found.definitions):
                advice = f"Activate or delete it, or suspend its {kind} {owner}."
                report.problems.append(f"The job {job['id']} is suspended on its own. {advice}")
        return found

    @classmethod
    def decode(cls, noted: Json) -> Self:
        """Return what `encode` has written."""
        return cls(**{name: frozenset(ids) for name, ids in noted.items()})

    def encode(self) -> Json:
        """Return the ids as JSON."""
        return {name: sorted(ids) for name, ids in vars(self).items()}


def freeze(application: Application) -> None:
    """Suspend all definitions with their instances and jobs."""
    # A call still starts a suspended definition, so a second round catches what the first has missed.
    for _ in range(2):
        for definition_id in sorted(list_active(application)):
            body = {"suspended": True, "includeProcessInstances": True}
            application.source.send("PUT", join_path("process-definition", definition_id, "suspended"), body)


def list_active(application: Application) -> set[str]:
    """Return the ids of the definitions that are active, or that have an active instance or job."""
    source = application.source
    active = {it["id"] for it in source.list_rows("process-definition", active=True)}
    for definition_id in application.processes.keys() - active:
        counts = (
            source.read(f"{kind}/count", processDefinitionId=definition_id, active=True)["count"]
            for kind in ("process-instance", "job")
        )
        if any(counts):
            active.add(definition_id)
    return active & application.processes.keys()


def activate_all(application: Application, earlier: EarlierSuspensions) -> None:
    """Undo `freeze`."""
    source = application.source
    for definition_id in sorted(application.processes.keys() - earlier.definitions):
        source.send("PUT", join_path("process-definition", definition_id, "suspended"), {"suspended": False})
    restore_job_definitions(application, earlier)
    for definition_id in application.list_used():
        if definition_id in application.processes:
            # Active instances end, which would shift the pages of this list.
            rows = source.list_rows("process-instance", processDefinitionId=definition_id, suspended=True)
            _activate(application, [row["id"] for row in rows], earlier)


def restore_job_definitions(application: Application, earlier: EarlierSuspensions) -> None:
    """Let active instances get active jobs again. The existing jobs, such as start timers, stay as they are."""
    source = application.source
    for it in source.list_rows("job-definition"):
        was_suspended = it["id"] in earlier.job_definitions
        if it["processDefinitionId"] in application.processes and it["suspended"] != was_suspended:
            source.send("PUT", join_path("job-definition", it["id"], "suspended"), {"suspended": was_suspended})


def activate_trees(application: Application, root_ids: list[str], earlier: EarlierSuspensions) -> None:
    """Activate top-level instances, and then all that they have called."""
    source = application.source
    level = [it["id"] for it in source.find_instances(root_ids)]
    while level:
        _activate(application, level, earlier)
        called = source.map(lambda it: list(source.list_rows("process-instance", superProcessInstance=it)), level)
        level = [it["id"] for rows in called for it in rows if it["definitionId"] in application.processes]


def _activate(application: Application, ids: list[str], earlier: EarlierSuspensions) -> None:
    for some in split_into(100, (it for it in ids if it not in earlier.instances)):
        application.source.send("PUT", "process-instance/suspended", {"processInstanceIds": some, "suspended": False})


def _list_suspended(application: Application, kind: str) -> Iterator[Json]:
    rows = application.source.list_rows(kind, suspended=True)
    return (row for row in rows if row["processDefinitionId"] in application.processes)
