"""Sends the source's deployments to the cluster, the oldest first.

All versions go, since applications start old ones by their ids, and bindings choose them by tag or number.
"""

from __future__ import annotations

from base64 import b64encode
from collections import defaultdict
from collections.abc import Callable
from datetime import datetime
from graphlib import TopologicalSorter
from hashlib import sha256
from heapq import heappop, heappush
from itertools import pairwise

from flowplane_client.errors import InvalidRequest
from flowplane_client.imports.application import Application
from flowplane_client.imports.forms import COMPUTED, FormNumbers
from flowplane_client.imports.freeze import HOW_TO_ACTIVATE, EarlierSuspensions
from flowplane_client.imports.remainder import warn_of_other_processes
from flowplane_client.imports.report import Importance, Report
from flowplane_client.imports.source import Json, join_path
from flowplane_client.imports.target import MAX_CONTENT_BYTES, Target
from flowplane_client.imports.time_zones import check_time_zone

_MISSING = "The cluster has refused or deleted it during this import. Abort, and import again."
# By the codes of a model's warnings, which an engine before 1.10.0 does not send.
_IMPORTANCES = {
    **dict.fromkeys(("RUNS_DIFFERENTLY", "MISSING_MODEL", "MISSING_VALUE", "MORE_WARNINGS"), Importance.DECISIVE),
    "NO_TIME_ZONE": Importance.DECISIVE,
    "UNDECLARED_CLASSES": Importance.DECISIVE,
    "MISSING_IN_WORKER": Importance.DECISIVE,
    "IGNORED_SETTING": Importance.MINOR,
}


class Models:
    """The application's deployments.

    Attributes:
        refused: the ids of the definitions whose files the cluster does not take.
        other_files: the sizes of the files that become documents, by their digests.
    """

    def __init__(self, application: Application, earlier: EarlierSuspensions) -> None:
        self.refused: set[str] = set()
        self.other_files: dict[bytes, int] = {}
        self._application = application
        self._source = application.source
        self._earlier = earlier
        self._forms = FormNumbers(application)
        # The refused definitions under whose numbers the cluster has other models.
        self._displaced: set[str] = set()
        self._deployments = {
            it["id"]: it for it in self._source.list_rows("deployment") if application.is_of_tenant(it)
        }
        self._by_file: defaultdict[tuple[str, str], list[Json]] = defaultdict(list)
        # The rows of each process and decision, by names such as `process:order`.
        self._versions: defaultdict[str, list[Json]] = defaultdict(list)
        for kind, rows in (("process", application.processes), ("decision", application.decisions)):
            for row in sorted(rows.values(), key=lambda it: it["version"]):
                if row["deploymentId"] not in self._deployments:
                    raise InvalidRequest(f"The source hides the deployment of {row['id']}. Use an administrator.")
                self._by_file[row["deploymentId"], row["resource"]].append(_describe_definition(kind, row))
                self._versions[f"{kind}:{row['key']}"].append(row)
        self._others = {(it["deploymentId"], it["resource"]) for it in application.other_processes.values()}

    def send(self, target: Target, report: Report, show: Callable[[int, int], None], *, is_dry_run: bool) -> list[str]:
        """Import the deployments that the cluster lacks, or check all, which comes first. Return their ids."""
        done = set(target.progress["deployment_ids"])
        chosen = [it for it in self._sort_deployments() if is_dry_run or it not in done]
        timers = self.list_start_timers(report)
        refusals: dict[str, str] = {}
        known: set[str] = set()
        calls: set[str] = set()
        calls_of_latest: set[str] = set()
        latest = {rows[-1]["id"] for rows in self._versions.values()}
        event_names: set[str] = set()
        outcomes: dict[tuple[str, str], Json] = {}
        for number, deployment_id in enumerate(chosen, 1):
            body = self._read_deployment(deployment_id, report) | {"start_timers": timers}
            for file in target.send("import_deployment", body, is_dry_run=is_dry_run)["items"]:
                outcomes[deployment_id, file["name"]] = file
                ids = [it["id"] for it in self._by_file[deployment_id, file["name"]]]
                if file["is_known"]:
                    known.update(ids)
                elif file["refusal"] or deployment_id in done:
                    refusals |= dict.fromkeys(ids, file["refusal"] or _MISSING)
                if file["is_number_taken"]:
                    self._displaced.update(ids)
                self._forms.note_bindings(ids, file["calls"])
                for message in file["warnings"]:
                    code = file.get("warning_codes", {}).get(message)
                    report.warn(message, file["name"], _IMPORTANCES.get(code, Importance.NOTABLE))
                calls.update(file["calls"])
                if latest.intersection(ids):
                    calls_of_latest.update(file["calls"])
                event_names.update(file["event_names"])
            show(number, len(chosen))
        self.refused.update(refusals)
        report.version_count = sum(map(len, self._versions.values())) - len(refusals)
        self._report_refusals(refusals, calls, calls_of_latest, report)
        if is_dry_run:
            times = [it["deploymentTime"] for it in self._deployments.values()] + [it["due"] for it in timers]
            check_time_zone(times, target.progress, report)
            warn_of_other_processes(self._application, event_names, report)
            self._check_selection(known, report)
            self._check_forms(target, outcomes, report)
        return chosen

    def read_process(self, definition_id: str) -> Json | None:
        """Return a process's file for a dry run of its instances, unless it is not imported."""
        row = self._application.processes.get(definition_id)
        if row is None or definition_id in self.refused:
            return None
        resources = self._source.read(join_path("deployment", row["deploymentId"], "resources"))
        resource = next(it for it in resources if it["name"] == row["resource"])
        return self._read_file(resource) | {"definitions": [_describe_definition("process", row)]}

    def list_start_timers(self, report: Report) -> list[Json]:
        """Return the start timers that have a job. Any other has fired for the last time."""
        timers = []
        for event in self._source.list_rows("job-definition", jobType="timer-start-event"):
            process = self._application.processes.get(event["processDefinitionId"])
            if process is None or process["id"] in self._earlier.definitions:
                continue
            place = {"definition_id": process["id"], "element_id": event["activityId"]}
            deployed = self._deployments[process["deploymentId"]]["deploymentTime"]
            for job in self._source.list_rows("job", jobDefinitionId=event["id"]):
                if job["retries"] and job["dueDate"] and not job["exceptionMessage"]:
                    timers.append(place | {"due": job["dueDate"], "deployed": deployed})
                else:
                    advice = "Let it run, or delete it."
                    report.problems.append(f"The job {job['id']} has yet to start {process['id']}. {advice}")
        return timers

    def _sort_deployments(self) -> list[str]:
        """The times only break ties, because the clocks of the source's nodes may have differed."""
        sorter: TopologicalSorter[str] = TopologicalSorter(dict.fromkeys(self._deployments, ()))
        for versions in self._versions.values():
            for earlier, later in pairwise(versions):
                sorter.add(later["deploymentId"], earlier["deploymentId"])
        ready: list[tuple[datetime, str]] = []
        order = []
        try:
            sorter.prepare()
            while sorter.is_active():
                for it in sorter.get_ready():
                    heappush(ready, (datetime.fromisoformat(self._deployments[it]["deploymentTime"]), it))
                order.append(heappop(ready)[1])
                sorter.done(order[-1])
        except ValueError as error:
            raise InvalidRequest(f"The source's deployments cannot be put in order: {error}.") from None
        foreign = {it for it, _ in self._others} - {it for (it, _), rows in self._by_file.items() if rows}
        return [it for it in order if it not in foreign or self._has_forms(it)]

    def _has_forms(self, deployment_id: str) -> bool:
        """A task may link the form of any deployment."""
        return any(map(_is_form, self._source.read(join_path("deployment", deployment_id, "resources"))))

    def _check_forms(self, target: Target, outcomes: dict[tuple[str, str], Json], report: Report) -> None:
        """Settle the forms' numbers, and report where the cluster's versions differ from the source's."""
        self._forms.settle(report, is_open=target.phase is not None)
        done = set(target.progress["deployment_ids"])
        for form_id, files in self._forms.list_files().items():
            last = outcomes.get((files[-1]["deploymentId"], files[-1]["name"]), {})
            selectable = self._forms.list_selectable(form_id)
            if not selectable and not last.get("differs_from_latest"):
                continue
            # The settled numbers decide what is known.
            tried = {it["id"]: self._try_form(target, it) for it in files}
            adds_version = any(it["deploymentId"] not in done and not tried[it["id"]]["is_known"] for it in files)
            if last.get("differs_from_latest"):
                becomes_latest = adds_version and not last["has_own_latest"]
                report.warn(_describe_latest(form_id, becomes_latest=becomes_latest), files[-1]["name"])
            is_number_taken = any(it["is_number_taken"] for it in tried.values())
            # Even an own version with the same content shifts the numbers of the added ones.
            may_shift = is_number_taken or (adds_version and last.get("has_own_latest"))
            if any(it["deploymentId"] in done and not tried[it["id"]]["is_known"] for it in selectable):
                problem = f"The open import has brought the form “{form_id}” with other numbers than a process needs."
                report.problems.append(f"{problem} Abort, and import again.")
            elif selectable and may_shift:
                message = (
                    f"The form “{form_id}” may get other numbers in the cluster. The imported processes and their "
                    "later versions find it by the source's numbers. In any other process, formRefVersion means the "
                    "cluster's numbers."
                )
                report.warn(message, files[-1]["name"])

    def _try_form(self, target: Target, resource: Json) -> Json:
        body = {"id": resource["deploymentId"], "tenant_id": self._application.tenant_id or None}
        body["files"] = [self._read_file(resource)]
        outcome: Json = target.send("import_deployment", body, is_dry_run=True)["items"][0]
        return outcome

    def _read_deployment(self, deployment_id: str, report: Report) -> Json:
        deployment = self._deployments[deployment_id]
        resources = self._source.read(join_path("deployment", deployment_id, "resources"))
        ranked = sorted(resources, key=lambda it: (not self._is_model(it), it["name"]))
        files = []
        room = MAX_CONTENT_BYTES
        for resource in ranked:
            name = resource["name"]
            if (deployment_id, name) in self._others and not self._is_model(resource):
                continue
            if ".cmmn" in name:
                report.warn("A cluster runs no CMMN, so its cases stay in the source.", name, Importance.DECISIVE)
            file = self._read_file(resource)
            size = len(file["content_base64"]) * 3 // 4
            if size <= room:
                room -= size
                files.append(file)
                if not self._is_model(resource):
                    self.other_files[sha256(file["content_base64"].encode()).digest()] = size
            elif self._is_model(resource):
                report.problems.append(f"The models of the deployment {deployment_id} have more than 10 MB.")
            else:
                report.warn("The file is left out, because its deployment has more than 10 MB.", name)
        names = {
            "name": deployment["name"],
            "source": deployment["source"],
            "tenant_id": deployment["tenantId"] or None,
        }
        return {"id": deployment_id, **names, "files": files}

    def _is_model(self, resource: Json) -> bool:
        return bool(self._by_file[resource["deploymentId"], resource["name"]]) or _is_form(resource)

    def _read_file(self, resource: Json) -> Json:
        path = join_path("deployment", resource["deploymentId"], "resources", resource["id"], "data")
        content = self._source.send("GET", path).content
        return {
            "name": resource["name"],
            "content_base64": b64encode(content).decode(),
            "form_version": self._forms.find_number(resource, content) if _is_form(resource) else 0,
            "definitions": self._by_file[resource["deploymentId"], resource["name"]],
        }

    def _report_refusals(
        self, refusals: dict[str, str], calls: set[str], calls_of_latest: set[str], report: Report
    ) -> None:
        application = self._application
        for name, versions in self._versions.items():
            is_needed = name.startswith("process:") or name in calls or not application.process_keys
            for row in versions:
                if row["id"] not in refusals:
                    continue
                numbered = f"numbered:{row['version']}:{name}"
                may_be_selected = not calls.isdisjoint(_name_selectors(name, row["version"]))
                if row is versions[-1] and is_needed:
                    report.problems.append(f"{row['resource']} ({row['id']}): {refusals[row['id']]}")
                elif numbered in calls_of_latest or (may_be_selected and row["id"] in self._displaced):
                    subject = f"A process is bound to this version of {row['resource']} ({row['id']})"
                    report.problems.append(f"{subject}: {refusals[row['id']]}")
                elif may_be_selected:
                    message = "This version is left out, so the processes that are bound to it will get incidents."
                    report.warn(f"{message} {refusals[row['id']]}", row["id"], Importance.DECISIVE)
                else:
                    report.warn(f"This version is left out. {refusals[row['id']]}", row["id"])
        for key in sorted({it["key"] for it in application.other_processes.values() if application.is_of_tenant(it)}):
            if f"process:{key}" in calls:
                report.problems.append(f"An imported process calls “{key}”. Add --process {key}.")

    def _check_selection(self, known: set[str], report: Report) -> None:
        for key in sorted(self._application.list_outside_callers()):
            report.problems.append(f"Instances of “{key}” have called an imported process. Add --process {key}.")
        processes = self._application.processes.keys()
        if processes and processes <= self._earlier.definitions and known.isdisjoint(processes):
            cause = "The whole application is suspended, perhaps by an import that this cluster does not know"
            report.problems.append(f"{cause}. {HOW_TO_ACTIVATE}")


def _describe_latest(form_id: str, *, becomes_latest: bool) -> str:
    if becomes_latest:
        effect = "The source's becomes the latest. To keep the cluster's, deploy it again after the import."
    else:
        effect = "It stays the latest. To use the source's, deploy that after the import."
    return f"The cluster's latest version of the form “{form_id}” differs from the source's. {effect}"


def _is_form(resource: Json) -> bool:
    return bool(resource["name"].endswith(".form"))


def _name_selectors(name: str, version: int) -> list[str]:
    """Return the cluster's names for the bindings to a number that can select a version."""
    any_id = f"{name.partition(':')[0]}:{COMPUTED}"
    return [f"numbered:{number}:{target}" for number in (version, COMPUTED) for target in (name, any_id)]


def _describe_definition(kind: str, row: Json) -> Json:
    return {"id": row["id"], "kind": kind, "key": row["key"], "version": row["version"]}
