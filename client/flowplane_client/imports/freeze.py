"""Suspends the application in the source, and activates it again without what was suspended before."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Self

from flowplane_client.imports.application import Application
from flowplane_client.imports.report import Importance, Report
from flowplane_client.imports.source import Json, join_path, split_into

HOW_TO_ACTIVATE = "If no cluster runs its instances, activate each definition with its instances, as in Cockpit."
_IDS_AT_ONCE = 100
_LONGEST_ACTIVATION = timedelta(hours=1)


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
            message = "This version is suspended. In the cluster it can be started, but its start timers stay off."
            report.warn(message, definition_id, Importance.DECISIVE)
        for it in _list_suspended(application, "job-definition"):
            if it["processDefinitionId"] not in found.definitions:
                message = f"New jobs of “{it['activityId']}” are suspended, but will run in the cluster."
                report.warn(message, it["processDefinitionId"], Importance.DECISIVE)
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
    source = application.source
    # A call still starts a suspended definition, so a second round catches what the first has missed.
    for _ in range(2):
        active = sorted(list_active(application))
        if not active:
            return
        # All jobs stop first, since one could throw a signal that a suspended instance would miss.
        for definition_id in active:
            jobs = {"processDefinitionId": definition_id, "suspended": True, "includeJobs": True}
            source.send("PUT", "job-definition/suspended", jobs)
        for definition_id in active:
            body = {"suspended": True, "includeProcessInstances": True}
            source.send("PUT", join_path("process-definition", definition_id, "suspended"), body)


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
    """Undo `freeze`. What has a due job comes last, so that its signals find everything else active."""
    definitions = application.processes.keys() - earlier.definitions
    due = _list_owners_of_due_jobs(application)
    _activate_definitions(application, definitions - due, earlier)
    # An interrupted freeze may have suspended the jobs of active instances.
    ids = {row["id"] for row in application.list_instances(suspended=True)}
    ids.update(job["processInstanceId"] for job in _list_suspended(application, "job") if job["processInstanceId"])
    _activate_instances(application, ids - earlier.instances, due)
    if definitions & due:
        _activate_definitions(application, definitions & due, earlier)


def activate_trees(application: Application, root_ids: list[str], earlier: EarlierSuspensions) -> None:
    """Activate top-level instances with all that they have called."""
    source = application.source
    ids: set[str] = set()
    level = [it["id"] for some in split_into(_IDS_AT_ONCE, root_ids) for it in source.find_instances(some)]
    while level:
        ids.update(level)
        called = source.map(lambda it: list(source.list_rows("process-instance", superProcessInstance=it)), level)
        level = [it["id"] for rows in called for it in rows if it["definitionId"] in application.processes]
    if ids:
        _restore_job_definitions(application, earlier)
        _activate_instances(application, ids - earlier.instances, _list_owners_of_due_jobs(application))


def _activate_definitions(application: Application, ids: set[str], earlier: EarlierSuspensions) -> None:
    for definition_id in sorted(ids):
        application.source.send(
            "PUT", join_path("process-definition", definition_id, "suspended"), {"suspended": False}
        )
    _restore_job_definitions(application, earlier)


def _restore_job_definitions(application: Application, earlier: EarlierSuspensions) -> None:
    """Let active instances get active jobs again. The existing jobs, such as start timers, stay as they are."""
    source = application.source
    for it in source.list_rows("job-definition"):
        was_suspended = it["id"] in earlier.job_definitions
        if it["processDefinitionId"] in application.processes and it["suspended"] != was_suspended:
            source.send("PUT", join_path("job-definition", it["id"], "suspended"), {"suspended": was_suspended})


def _activate_instances(application: Application, ids: set[str], due: set[str]) -> None:
    """Those with a due job begin to move at once, so they share one request, which is one transaction."""
    for some in filter(None, [*split_into(_IDS_AT_ONCE, sorted(ids - due)), sorted(ids & due)]):
        application.source.send("PUT", "process-instance/suspended", {"processInstanceIds": some, "suspended": False})


def _list_owners_of_due_jobs(application: Application) -> set[str]:
    soon = datetime.now(UTC) + _LONGEST_ACTIVATION
    return {
        job["processInstanceId"] or job["processDefinitionId"]
        for job in _list_suspended(application, "job")
        if job["retries"] and (not job["dueDate"] or datetime.fromisoformat(job["dueDate"]).astimezone(UTC) < soon)
    }


def _list_suspended(application: Application, kind: str) -> Iterator[Json]:
    rows = application.source.list_rows(kind, suspended=True)
    return (row for row in rows if row["processDefinitionId"] in application.processes)
