"""Versions of processes: deploys new ones, and finds those that are deployed."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING

from msgspec.structs import astuple

from flowplane_engine.bpmn.graph import EventType
from flowplane_engine.bpmn.reader import ModelError, read_resource
from flowplane_engine.core.events import ProcessDeployed, WaitEnded
from flowplane_engine.core.limits import MAX_DEPLOYED_BYTES, MEGABYTE
from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.requests import AddProcess
from flowplane_engine.core.tokens import CannotContinue
from flowplane_engine.feel import Context, EvaluationError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.bpmn.graph import Process
    from flowplane_engine.core.catching import EventCatcher, PlannedWait
    from flowplane_engine.core.tokens import Tokens


@dataclass(frozen=True, slots=True)
class DeployedProcess:
    """A process of a deployment. Its version is an older one when its file has not changed since."""

    process: Process
    resource_name: str


class Deployments:
    """The process versions of a partition."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    def deploy(self, resources: Sequence[tuple[str, bytes]]) -> list[DeployedProcess]:
        """Deploy files atomically.

        Raises:
            CommandRejected: one of them cannot be deployed.
        """
        read: list[tuple[str, Process]] = []
        for name, xml in resources:
            try:
                read += [(name, process) for process in read_resource(xml)]
            except ModelError as error:
                raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{name} cannot be deployed:\n{error}") from None
        changed = [(name, process) for name, process in read if not self._is_known(process)]
        _check_deployment([process for _, process in read], [process for _, process in changed])
        waits = {process.id: self._plan_start_events(name, process) for name, process in changed}
        for name, process in changed:
            self._install(name, process, waits[process.id])
        return [DeployedProcess(self._state.latest[process.id], name) for name, process in read]

    def _is_known(self, process: Process) -> bool:
        latest = self._state.latest.get(process.id)
        return latest is not None and latest.xml == process.xml

    def _plan_start_events(self, resource_name: str, process: Process) -> list[PlannedWait]:
        """Evaluate a process's start events. Messages need no subscription: their names are stored on the process."""
        context = Context({}, self._state.now)
        waits: list[PlannedWait] = []
        for start in process.start_events:
            assert start.event is not None
            refusal = f"{resource_name} cannot be deployed:\nThe start event {start.id!r}"
            try:
                if start.event.type is not EventType.MESSAGE:
                    waits += self._catcher.plan_waits([start], context)
                    continue
                name: str = start.event.name.evaluate(context, "string")
            except (EvaluationError, CannotContinue) as error:
                raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{refusal} cannot wait: {error}.") from None
            if name in process.start_messages:
                other = process.element_ids[process.start_messages[name]]
                raise CommandRejected(
                    RejectionCode.INVALID_ARGUMENT, f"{refusal} waits for the same message as {other!r}."
                )
            process.start_messages[name] = start.index
        return waits

    def _install(self, resource_name: str, process: Process, waits: list[PlannedWait]) -> None:
        state = self._state
        previous = state.latest.get(process.id)
        if previous is not None:
            for wait in state.instances[previous.key].waits:
                self._tokens.emit(WaitEnded(wait.key))
        key, version = state.next_key(), previous.version + 1 if previous is not None else 1
        request = AddProcess(
            key, version, process.id, resource_name, process.xml, process.element_ids, process.start_messages
        )
        self.add(request)
        self._tokens.send(ALL_OTHERS, request)
        self._catcher.open_waits(state.instances[key], waits)

    def add(self, process: AddProcess) -> None:
        """Add a version without its timer and signal start events, which only the deploying partition runs."""
        if process.key not in self._state.processes:
            self._tokens.emit(ProcessDeployed(*astuple(process)))

    def find_process(self, process_id: str, version: int, process_key: int) -> Process:
        """Return the version with this key, or that version of a process, the latest when it is below 1.

        Raises:
            CommandRejected: there is none.
        """
        state = self._state
        if process_key:
            process = state.processes.get(process_key)
            description = f"with the key {process_key}"
        elif version < 1:
            process = state.latest.get(process_id)
            description = f"with the id {process_id!r}"
        else:
            versions = (candidate for candidate in state.processes.values() if candidate.id == process_id)
            process = next((candidate for candidate in versions if candidate.version == version), None)
            description = f"with the id {process_id!r} in version {version}"
        if process is None:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No process {description} is deployed.")
        return process


def _check_deployment(processes: list[Process], changed: list[Process]) -> None:
    """Validate the files of a deployment against each other.

    Raises:
        CommandRejected: they cannot be deployed together.
    """
    problem = ""
    counts = Counter(process.id for process in processes)
    if not processes:
        problem = "The deployment has no files."
    elif repeated := [name for name, count in counts.items() if count > 1]:
        problem = f"Two processes of the deployment have the same id: {', '.join(repeated)}."
    elif sum(len(process.xml) for process in changed) > MAX_DEPLOYED_BYTES:
        problem = (
            "The deployment has too many processes for the size of its files: each process is stored with its whole "
            f"file, which can be at most {MAX_DEPLOYED_BYTES // MEGABYTE} MB in one deployment. Deploy fewer at a time."
        )
    if problem:
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, problem)
