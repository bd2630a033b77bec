"""The steps of an import, in the order that keeps an instance from being active in both engines.

An original is suspended before its copy is staged. It is activated only once the cluster has recorded that its copy
will never run. Each step begins from what the cluster has recorded, so it continues after a kill at any point.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import partial
from math import ceil
from typing import Any
from uuid import uuid4

from flowplane_client.errors import Conflict, FlowplaneError, InvalidRequest
from flowplane_client.imports import freeze
from flowplane_client.imports.application import Application, Selection
from flowplane_client.imports.documents import DocumentReader
from flowplane_client.imports.freeze import EarlierSuspensions
from flowplane_client.imports.instances import InstanceSender
from flowplane_client.imports.models import Models
from flowplane_client.imports.remainder import warn_of_history
from flowplane_client.imports.report import Importance, Report, join_examples
from flowplane_client.imports.source import Json, Source, join_path, split_into
from flowplane_client.imports.target import Target

_IDS_AT_ONCE = 200
_MAX_INSTANCES = 100_000
NEXT_STEPS = {
    None: "The cluster has no import. Begin one with `flowctl import stage`.",
    "open": (
        "The cluster's import is not committed. Repeat `flowctl import stage` if it was interrupted. "
        "Then use `flowctl import commit` or `flowctl import abort`."
    ),
    "committed": "The cluster's import is committed. Use `flowctl import withdraw` or `flowctl import finish`.",
    "finishing": "The cluster's import is being finished. Run `flowctl import finish` again.",
    "aborted": "The cluster's import is being aborted. Run `flowctl import abort` again.",
}
_IF_GONE = "If the source is gone for good, add --keep-source."


def describe_next_step(target: Target) -> str:
    """Say what the cluster's import needs now."""
    progress = target.progress
    if target.phase == "committed" and (progress["staged_count"] or progress["returning_count"]):
        return (
            "The cluster's import is committed, but some instances run in neither engine yet. "
            "Run `flowctl import commit` again."
        )
    return NEXT_STEPS[target.phase]


@contextmanager
def _explaining(outcome: str) -> Iterator[None]:
    """Add to an error's message where the failure has left the import."""
    try:
        yield
    except FlowplaneError as error:
        raise type(error)(f"{error} {outcome}", {"code": error.code}) from None


class Handover:
    """One command's work on a source and a cluster."""

    def __init__(
        self, source: Source, target: Target, show: Callable[[str, int, int], None], *, has_new_address: bool = False
    ) -> None:
        """`show` gets the name of a step, how many of its items are done, and how many it has."""
        self.target = target
        self._source = source
        self._show = show
        self._has_new_address = has_new_address

    def check(self, selection: Selection, leave: Iterable[str] = ()) -> Report:
        """Say what an import would do, and change nothing."""
        self.require_phase(None, "open")
        report = Report()
        application, earlier = self._begin(selection, report)
        left = set(self._check_roots(application, leave))
        warn_of_history(application, report)
        models = Models(application, earlier)
        models.send(self.target, report, partial(self._show, "Checking deployments"), is_dry_run=True)
        sender = InstanceSender(application, self.target, DocumentReader(self._source, earlier.instances), models)
        sender.send(left, report, partial(self._show, "Checking instances"))
        self._check_limits(
            report,
            instance_count=application.count_roots(),
            file_count=sender.file_count + len(models.other_files),
            file_bytes=sender.file_bytes + sum(models.other_files.values()),
        )
        return report

    def stage(self, selection: Selection, leave: Iterable[str] = ()) -> Report:
        """Suspend the source, and make suspended copies."""
        self.require_phase(None, "open")
        report = Report()
        application, earlier = self._begin(selection, report)
        self._change("forget", set(self.target.list_ids("returning")).difference(leave), report)
        self._copy(application, earlier, leave, report, "Staging instances")
        return report

    def commit(self, leave: Iterable[str] = ()) -> Report:
        """Compare the copies with the source, and let them run."""
        self.require_phase("open", "committed")
        report = Report()
        application, earlier = self._continue()
        timers = []
        if self.target.phase == "open":
            self._copy(application, earlier, leave, report, "Verifying instances")
            if report.is_clean:
                timers = Models(application, earlier).list_start_timers(report)
                self._check_still(application, report)
            if not report.is_clean:
                return report
        elif leave and not {*self.target.list_ids("returning"), *self.target.list_ids("left")}.issuperset(leave):
            raise Conflict(describe_next_step(self.target))
        named = set(self.target.list_ids("returning"))
        self._settle("Releasing instances", "commit_import", staged_count=report.instance_count, start_timers=timers)
        for instance_id in sorted(set(self.target.list_ids("returning")) - named):
            message = f"Somebody has cancelled the copy of {instance_id}, so it goes on in the source."
            report.warn(message, instance_id, Importance.DECISIVE)
        self._return_trees(application, earlier)
        return report

    def abort(self) -> None:
        """Discard the copies, and let the source go on."""
        self.require_phase("open", "aborted")
        self._check_address()
        # The copies stay until the source has shown that it still has the application.
        with _explaining(f"Nothing was changed, so the source stays suspended. {_IF_GONE}"):
            self._read_application()
        self._settle("Discarding copies", "abort_import")
        with _explaining(f"The copies are discarded, and the source may still be suspended. {NEXT_STEPS['aborted']}"):
            freeze.activate_all(*self._continue())
        try:
            self._close()
        except Conflict as error:
            message = f"The source is active again, but the cluster still has models of the import. {error}"
            raise Conflict(f"{message} {NEXT_STEPS['aborted']}") from None

    def abort_without_source(self) -> Report:
        """Discard the copies, and end the import without a request to the source, which may be gone."""
        self.require_phase("open", "aborted")
        self._check_address()
        self._settle("Discarding copies", "abort_import")
        return self.forget()

    def withdraw(self, ids: Iterable[str] | None) -> Report:
        """Give unchanged instances back to the source: these, or else all."""
        self.require_phase("committed")
        report = Report()
        application, earlier = self._continue()
        self._settle("Releasing instances", "commit_import", staged_count=0)
        returned = {*self.target.list_ids("returning"), *self.target.list_ids("left")}
        for some in split_into(_IDS_AT_ONCE, self.target.list_ids("moved") if ids is None else ids):
            originals = {it: {"id": it} for it in some if it in returned}
            originals |= {it["id"]: it for it in self._source.find_instances(some)}
            for missing in sorted(set(some) - originals.keys()):
                report.refuse({"id": missing}, "The source has no such instance, so nothing could go on there.")
            for outcome in self.target.change_instances("withdraw", list(originals)):
                report.add_outcome(originals[outcome["id"]], outcome)
        self._return_trees(application, earlier)
        return report

    def finish(self) -> Report:
        """Delete the originals of the instances that have moved, and end the import."""
        self.require_phase("committed", "finishing")
        report = Report()
        application, earlier = self._continue()
        self._settle("Releasing instances", "finish_import")
        self._return_trees(application, earlier)
        done = 0
        for some in split_into(_IDS_AT_ONCE, self.target.list_ids("moved")):
            originals = self._source.find_instances(some)
            active = [it for it in originals if not it["suspended"]]
            for it in active:
                report.refuse(it, "Somebody has activated its original. Compare both, and suspend or delete that.")
            self._source.map(self._delete_original, (it for it in originals if it["suspended"]))
            report.instance_count += len(originals) - len(active)
            self._report_missing(set(some) - {it["id"] for it in originals}, report)
            done += len(some)
            self._show("Deleting originals", done, self.target.progress["moved_count"])
        if report.is_clean:
            self._close()
        return report

    def forget(self) -> Report:
        """End the import without a request to the source, which may be gone."""
        self.require_phase("committed", "finishing", "aborted")
        report = Report()
        if self.target.phase == "aborted":
            self._settle("Discarding copies", "abort_import")
            report.warn("Its definitions and instances may still be suspended.", self._source.url, Importance.DECISIVE)
        else:
            self._settle("Releasing instances", "finish_import")
            for instance_id in self.target.list_ids("returning"):
                message = f"Activate the instance {instance_id}, which is not in the cluster."
                report.warn(message, self._source.url, Importance.DECISIVE)
        self._close()
        return report

    def require_phase(self, *phases: str | None) -> None:
        """Raise `Conflict` with the next step, unless the import is in one of these phases."""
        if self.target.phase not in phases:
            raise Conflict(describe_next_step(self.target), {"code": "wrong_import_phase"})

    def _begin(self, selection: Selection, report: Report) -> tuple[Application, EarlierSuspensions]:
        if self.target.phase is None:
            application = Application(self._source, selection)
            application.check_selection()
            return application, EarlierSuspensions.read(application, report)
        application, earlier = self._continue()
        has_same_keys = set(selection.process_keys) in (set(), set(application.process_keys))
        if selection.tenant_id not in (None, application.tenant_id) or not has_same_keys:
            raise Conflict("The open import has another tenant or other processes. Abort it to choose anew.")
        if selection.form_versions not in ({}, application.form_versions):
            raise Conflict("The open import began without these --form-versions. Abort it, and stage it with them.")
        return application, earlier

    def _check_limits(self, report: Report, *, instance_count: int, file_count: int, file_bytes: int) -> None:
        if instance_count > _MAX_INSTANCES:
            report.problems.append(f"One import takes {_MAX_INSTANCES:,} instances. Choose fewer with --process.")
        # An open import may have stored its files already.
        if not file_count or self.target.phase is not None:
            return
        limits = self.target.read("get_engine_limits")
        needs = {
            "document_count": limits["use"]["document_count"] + file_count,
            "document_megabytes": ceil((limits["use"]["documents_size"] + file_bytes + file_count * 2**10) / 2**20),
        }
        for name, needed in needs.items():
            if needed > (limits[name] or limits["defaults"][name]):
                report.problems.append(f"The files need more room. Raise the cluster's limit {name} to {needed:,}.")

    def _freeze(self, application: Application, earlier: EarlierSuspensions) -> None:
        """Another person may have decided since this command began, and may have started the application again."""
        self.target.refresh()
        self.require_phase("open")
        self._show("Suspending the source", 0, 0)
        freeze.freeze(application)
        self.target.refresh()
        if self.target.phase is None:
            raise Conflict(f"The import was ended while this command suspended the source. {freeze.HOW_TO_ACTIVATE}")
        if self.target.phase == "aborted":
            freeze.activate_all(application, earlier)
        elif self.target.phase != "open":
            freeze.activate_trees(
                application, [*self.target.list_ids("returning"), *self.target.list_ids("left")], earlier
            )
        self.require_phase("open")

    def _check_address(self) -> None:
        """A copy of the source's database has the same ids, so only the address tells the two apart."""
        noted = self.target.progress["source"].get("url")
        if noted != self._source.url and not self._has_new_address:
            raise Conflict(f"The import's source is {noted}. If that same engine is here now, add --new-address.")

    def _read_application(self, advice: str = "") -> Application:
        noted = self.target.progress["source"]
        selection = Selection(noted["tenant_id"], tuple(noted["process_keys"]), noted["form_versions"])
        application = Application(self._source, selection)
        if {*application.processes, *application.decisions}.isdisjoint(noted["definition_ids"]):
            raise Conflict(f"This source shows its user none of the import's definitions. {advice}".rstrip())
        return application

    def _continue(self) -> tuple[Application, EarlierSuspensions]:
        self._check_address()
        noted = self.target.progress["source"]
        ending = "abort" if self.target.phase in ("open", "aborted") else "finish"
        application = self._read_application(f"If they are gone for good, use `flowctl import {ending} --keep-source`.")
        missing = set(noted["definition_ids"]).difference(application.processes, application.decisions)
        if missing and self.target.phase == "open":
            raise Conflict(f"The definition {min(missing)} was deleted in the source. Abort, and import again.")
        return application, EarlierSuspensions.decode(noted["suspended"])

    def _open(self, application: Application, earlier: EarlierSuspensions) -> None:
        noted = {
            "url": self._source.url,
            "tenant_id": application.tenant_id,
            "process_keys": application.process_keys,
            "form_versions": application.form_versions,
            "definition_ids": [*application.processes, *application.decisions],
            "suspended": earlier.encode(),
        }
        self.target.import_id = str(uuid4())
        self.target.advance("open_import", source=noted)

    def _check_roots(self, application: Application, ids: Iterable[str]) -> list[str]:
        wanted = list(dict.fromkeys(ids))
        for some in split_into(_IDS_AT_ONCE, wanted):
            rows = self._source.find_instances(some, rootProcessInstances=True)
            if missing := set(some) - {it["id"] for it in rows if it["definitionId"] in application.processes}:
                raise InvalidRequest(f"--leave {min(missing)} names no running top-level instance of these processes.")
        return wanted

    def _copy(
        self, application: Application, earlier: EarlierSuspensions, leave: Iterable[str], report: Report, step: str
    ) -> None:
        """Make the cluster's copies equal to the source. The source is frozen only if all models can move."""
        target = self.target
        to_leave = self._check_roots(application, leave)
        models = Models(application, earlier)
        models.send(target, report, partial(self._show, "Checking deployments"), is_dry_run=True)
        sizes = models.other_files.values()
        self._check_limits(
            report, instance_count=application.count_roots(), file_count=len(sizes), file_bytes=sum(sizes)
        )
        if report.problems:
            return
        if target.phase is None:
            self._open(application, earlier)
        self._freeze(application, earlier)
        self._change("leave", to_leave, report)
        deployed = Report()
        new_ids = models.send(target, deployed, partial(self._show, "Importing deployments"), is_dry_run=False)
        report.problems += deployed.problems
        report.add_changes(*(f"the deployment {it}" for it in new_ids))
        sender = InstanceSender(application, target, DocumentReader(self._source, earlier.instances), None)
        sender.send(set(target.list_ids("returning")), report, partial(self._show, step))
        target.refresh()
        if target.progress["staged_count"] != report.instance_count:
            for some in split_into(_IDS_AT_ONCE, target.list_ids("staged")):
                deleted = set(some) - {it["id"] for it in self._source.find_instances(some)}
                report.add_changes(*sorted(deleted))
                self._change("forget", deleted, report)
            target.refresh()

    def _change(self, action: str, ids: Iterable[str], report: Report) -> None:
        for some in split_into(_IDS_AT_ONCE, ids):
            for outcome in self.target.change_instances(action, some):
                if outcome["refusal"]:
                    report.refuse(outcome, outcome["refusal"])

    def _check_still(self, application: Application, report: Report) -> None:
        """A suspension does not keep clients from changing variables, deleting instances or deploying."""
        now, _ = self._continue()
        is_same = (now.processes.keys(), now.decisions) == (application.processes.keys(), application.decisions)
        left = sum(len(self._source.find_instances(it)) for it in split_into(500, self.target.list_ids("returning")))
        is_complete = now.count_roots() == report.instance_count + left
        if report.changed_count or not is_same or not is_complete or freeze.list_active(now):
            changed = join_examples(report.changed_examples, report.changed_count)
            report.problems.append(
                f"The source and the copies differed{changed and f' in {changed}, which are now staged anew'}. "
                "Either the staging was interrupted, or somebody has changed one of the two engines since. "
                "Make sure that nothing uses either engine, and repeat the commit."
            )

    def _settle(self, step: str, operation: str, **members: Any) -> None:
        total = self.target.progress["staged_count"]
        while True:
            self.target.advance(operation, **members)
            if total:
                self._show(step, total - self.target.progress["staged_count"], total)
            if not self.target.progress["staged_count"]:
                return

    def _return_trees(self, application: Application, earlier: EarlierSuspensions) -> None:
        returning = list(self.target.list_ids("returning"))
        freeze.activate_trees(application, returning, earlier)
        for some in split_into(_IDS_AT_ONCE, returning):
            self.target.change_instances("confirm_return", some)
        self.target.refresh()

    def _report_missing(self, ids: set[str], report: Report) -> None:
        past = self._source.list_rows("history/process-instance", {"processInstanceIds": sorted(ids)}) if ids else ()
        states = {it["id"]: it["state"] for it in past}
        for instance_id in sorted(ids):
            if states.get(instance_id) in ("COMPLETED", "INTERNALLY_TERMINATED"):
                advice = "Check what was done twice, and then end the import with --keep-source."
                report.refuse({"id": instance_id}, f"Its original was activated, and has run to its end. {advice}")
            elif states.get(instance_id) != "EXTERNALLY_TERMINATED":
                report.warn("The source does not show its original. It is gone, or hidden from this user.", instance_id)

    def _delete_original(self, instance: Json) -> None:
        path = join_path("process-instance", instance["id"])
        self._source.send("DELETE", path, skipCustomListeners=True, skipIoMappings=True, failIfNotExists=False)

    def _close(self) -> None:
        while self.target.phase is not None:
            self.target.advance("close_import")
