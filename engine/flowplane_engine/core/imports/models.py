"""Deploys the source's versions with their numbers and ids. Their timers and signals start nothing until the commit."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

import msgspec
from msgspec.structs import replace

from flowplane_engine.core.commands.change_log import log_deployment
from flowplane_engine.core.commands.deployment_records import DeploymentDetails, check_record, record_deployment
from flowplane_engine.core.commands.deployments import Deployed, Deployments, Model
from flowplane_engine.core.flow.bindings import list_called_ids, list_numbered, list_targets, name_target
from flowplane_engine.core.flow.former_ids import check_former_id
from flowplane_engine.core.imports import forms
from flowplane_engine.core.imports.documents import CannotMove, read_time
from flowplane_engine.core.imports.status import require_phase
from flowplane_engine.core.imports.timers import restore_schedule
from flowplane_engine.core.records.events import DeploymentImported, TimerStarted, WaitEnded
from flowplane_engine.core.records.import_rows import ImportPhase
from flowplane_engine.core.records.requests import AddDecisions
from flowplane_engine.core.rejections import CommandRejected, ElementRejected
from flowplane_engine.core.tables.files import Form, read_models
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import EventType, Process, ResourceKind
from flowplane_engine.languages.bpmn.missing_values import drop_provided
from flowplane_engine.languages.bpmn.reader import ModelError
from flowplane_engine.languages.dmn.model import DecisionFile

if TYPE_CHECKING:
    from collections.abc import Callable

    from flowplane_engine.core.records.changes import Author
    from flowplane_engine.core.waits.catching import PlannedWait


class StartTimer(msgspec.Struct):
    """The job of a timer start event, with the times as the source writes them."""

    definition_id: str
    element_id: str
    due: str
    deployed: str


class Definition(msgspec.Struct):
    """A version of a process or a decision in the source. Its `key` is the id in its model."""

    id: str
    kind: Literal["process", "decision"]
    key: str
    version: int


class SourceFile(msgspec.Struct):
    """A deployed file, with those of its definitions that are to be imported. A form has only a number."""

    name: str
    content: bytes
    definitions: list[Definition] = []
    form_version: int = 0


class SourceDeployment(msgspec.Struct):
    """A deployment of the source. Its `start_timers` are only checked."""

    id: str
    details: DeploymentDetails
    files: list[SourceFile]
    start_timers: list[StartTimer] = []


class FileOutcome(msgspec.Struct):
    """Whether a file can be imported. `calls` has names such as `process:order` and `numbered:2:process:order`."""

    name: str
    refusal: str = ""
    warnings: list[str] = []
    warning_codes: dict[str, str] = {}
    calls: list[str] = []
    event_names: list[str] = []
    is_known: bool = False
    is_number_taken: bool = False
    differs_from_latest: bool = False
    has_own_latest: bool = False


class _Version(msgspec.Struct):
    """A model that is to be deployed, unless an earlier import has given it a `known_key`."""

    file_name: str
    model: Model
    definitions: list[Definition]
    known_key: int
    form_version: int = 0


class ImportedModels(Deployments):
    """The first partition's commands on the source's deployments."""

    def check_deployment(self, deployment: SourceDeployment) -> list[FileOutcome]:
        """Say what `import_deployment` would do. Raises `CommandRejected`."""
        return self._plan_versions(deployment)[0]

    def import_deployment(self, import_id: str, deployment: SourceDeployment, author: Author) -> list[FileOutcome]:
        """Deploy the files that are not refused. Raises `CommandRejected`."""
        state = self._state
        require_phase(state, import_id, ImportPhase.OPEN)
        outcomes, versions, details = self._plan_versions(deployment)
        if deployment.id in state.import_ledger.deployments:
            return outcomes
        last_key = state.last_key
        deployed = [self._add_version(version) for version in versions if not version.known_key]
        keys = [item.model.key for item in deployed]
        if deployed or (details.other_files and not versions):
            record = record_deployment(self._tokens, details, deployed, state.format)
            keys += [record.key] if record.key > last_key else []
        log_deployment(self._tokens, author, deployed)
        self._tokens.emit(DeploymentImported(deployment.id, keys))
        return outcomes

    def add_processes(self, file: SourceFile) -> None:
        """Add a file's processes without their bindings, to an engine that only tries to build instances."""
        for version in self._read_file(file, checks_order=False):
            self._add_version(version)

    def plan_starts(self, last_key: int, timers: list[StartTimer]) -> Callable[[], None]:
        """Return what arms the start events of the imported versions after a key. Raises `CommandRejected`."""
        plans = {}
        for process in self._state.latest.values():
            if process.former_id and process.key > last_key:
                signals = self._plan_start_events(process.resource_name, process, only=(EventType.SIGNAL,))
                own = (timer for timer in timers if timer.definition_id == process.former_id)
                plans[process.key] = signals + [
                    _plan_timer(process, timer, self._state.controls.time_zone) for timer in own
                ]

        def arm() -> None:
            for key, waits in plans.items():
                definition = self._state.instances[key]
                # The deletion of a later version may have armed this one.
                for wait in definition.waits:
                    self._tokens.emit(WaitEnded(wait.key))
                self._catcher.open_waits(definition, waits)

        return arm

    def _plan_versions(self, source: SourceDeployment) -> tuple[list[FileOutcome], list[_Version], DeploymentDetails]:
        outcomes = {file.name: FileOutcome(file.name) for file in source.files}
        versions: list[_Version] = []
        other_files = []
        is_imported = source.id in self._state.import_ledger.deployments
        for file in source.files:
            try:
                read = self._read_file(file, checks_order=True, is_imported=is_imported)
                for version in read:
                    self._check_version(version, source.start_timers, outcomes[file.name])
            except CommandRejected as rejection:
                outcomes[file.name].refusal = rejection.message
                outcomes[file.name].is_number_taken = any(map(self._has_number, file.definitions))
                continue
            versions += read
            outcomes[file.name].is_known = bool(read) and all(version.known_key for version in read)
            if not read:
                other_files.append((file.name, file.content))
                if file.form_version:
                    # It has no version that the import could add.
                    outcomes[file.name].is_known = True
                    outcomes[file.name].warnings.append("It is no valid form, so a formRef will not find this version.")
        while unbound := self._bind(versions):
            outcomes[unbound.resource_name].refusal = unbound.problem
            versions = [version for version in versions if version.file_name != unbound.resource_name]
        details = replace(source.details, other_files=other_files)
        check_record(self._tokens, details, self._tokens.host.find_common_format())
        return list(outcomes.values()), versions, details

    def _read_file(self, file: SourceFile, *, checks_order: bool, is_imported: bool = False) -> list[_Version]:
        if not file.definitions and not file.name.endswith(".form"):
            return []
        try:
            models = read_models(file.name, file.content, (), DialectChoice.CAMUNDA7)
        except ModelError as error:
            if file.definitions:
                raise CannotMove(str(error)) from None
            # A form key can still name this file.
            return []
        wanted = {(definition.kind, definition.key): definition for definition in file.definitions}
        versions = []
        for model in models:
            if isinstance(model, Form):
                known_key = forms.find_known_form(self._state, model, file.form_version, is_imported=is_imported)
                versions.append(_Version(file.name, model, [], known_key, file.form_version))
            elif own := [wanted.pop(name) for name in _list_names(model) if name in wanted]:
                known_key = min(self._find_definition(it, file.content) for it in own) if checks_order else 0
                versions.append(_Version(file.name, model, own, known_key))
        for kind, model_id in wanted:
            raise CannotMove(f"The file has no {kind} {model_id!r} that a cluster can run.")
        return versions

    def _find_definition(self, definition: Definition, content: bytes) -> int:
        """Return the key that an earlier import has given a version, or 0 if it can become the latest one."""
        check_former_id(definition.id)
        state = self._state
        keys = state.catalogue.list_keys(ResourceKind(definition.kind), definition.key)
        former_ids = {key: self._read_former_id(key, definition.key) for key in keys.values()}
        key = keys.get(definition.version, 0)
        # Another source that counts its ids may have the same ones.
        if former_ids.get(key) == definition.id and self._read_content(key) == content:
            return key
        if not all(former_ids.values()) or max(keys, default=0) >= definition.version:
            advice = "Delete them, or use another cluster."
            raise CannotMove(f"The cluster has other versions of the {definition.kind} {definition.key!r}. {advice}")
        return 0

    def _read_content(self, key: int) -> bytes:
        if file := self._state.resources.by_key.get(key):
            return file.content
        return self._state.processes.read_row(key).xml

    def _read_former_id(self, key: int, model_id: str) -> str:
        if isinstance(file := self._state.resources.by_key.get(key), AddDecisions):
            return file.former_ids.get(model_id, "")
        return self._state.processes.read_former_id(key)

    def _has_number(self, definition: Definition) -> bool:
        return definition.version in self._state.catalogue.list_keys(ResourceKind(definition.kind), definition.key)

    def _find_form_number(self, version: _Version) -> int:
        """Return the number that a form has in the cluster, or would get now."""
        if version.known_key:
            return self._state.catalogue.identify(version.known_key)[1]
        return forms.choose_number(self._state, version.model.id, version.form_version)

    def _check_version(self, version: _Version, timers: list[StartTimer], outcome: FileOutcome) -> None:
        model = version.model
        zone = self._state.controls.time_zone
        warnings = drop_provided(model.warnings, self._state.cluster_variables.platform, zone)
        outcome.warnings += [warning.message for warning in warnings]
        outcome.warning_codes |= {warning.message: warning.code.value for warning in warnings}
        if isinstance(model, Form) and version.form_version:
            latest = self._state.resources.latest_forms.get(model.id)
            outcome.is_number_taken = forms.is_number_taken(self._state, model, version.form_version, version.known_key)
            outcome.differs_from_latest = latest is not None and latest.content != model.content
            outcome.has_own_latest = latest is not None and not latest.source_version
        if not isinstance(model, Process):
            return
        self._plan_start_events(version.file_name, model, only=(EventType.MESSAGE, EventType.SIGNAL))
        for timer in timers:
            if timer.definition_id == version.definitions[0].id:
                _plan_timer(model, timer, zone)
        outcome.calls += sorted({name_target(*called) for called in list_called_ids(model)}.union(list_numbered(model)))
        events = (element.event for element in model.elements if element is not None and element.event is not None)
        outcome.event_names += sorted({it.name.text for it in events if it.type.value in ("message", "signal")})

    def _bind(self, versions: list[_Version]) -> ElementRejected | None:
        """Bind the processes to the versions of their deployment, and return the first failure."""
        numbers: dict[str, int] = {}
        for version in versions:
            numbers |= {name_target(ResourceKind(it.kind), it.key): it.version for it in version.definitions}
            if isinstance(version.model, Form):
                numbers[name_target(ResourceKind.FORM, version.model.id)] = self._find_form_number(version)
        for version in versions:
            if isinstance(process := version.model, Process):
                try:
                    process.bound = {it: numbers[it] for it in list_targets(version.file_name, process, numbers)}
                except ElementRejected as rejection:
                    return rejection
        return None

    def _add_version(self, version: _Version) -> Deployed:
        model = version.model
        if isinstance(model, Form):
            form = forms.make_imported_form(self._state, model, version.form_version)
            self._add_everywhere(form)
            return Deployed(form, version.file_name, is_new=True)
        former = {definition.key: (definition.version, definition.id) for definition in version.definitions}
        if isinstance(model, Process):
            self._install(version.file_name, model, [], former[model.id])
        else:
            self._install_resource(version.file_name, model, former)
        return Deployed(self._find_latest(model), version.file_name, is_new=True)


def _list_names(model: Process | DecisionFile) -> list[tuple[Literal["process", "decision"], str]]:
    if isinstance(model, Process):
        return [("process", model.id)]
    return [("decision", decision.id) for decision in model.decisions]


def _plan_timer(process: Process, timer: StartTimer, zone: str) -> PlannedWait:
    start = next((it for it in process.start_events if it.id == timer.element_id), None)
    if start is None or start.event is None or start.event.type is not EventType.TIMER:
        raise CannotMove(f"The process {process.id!r} has no timer start event {timer.element_id!r}.")
    schedule = restore_schedule(start, timer.due, read_time(timer.deployed), zone)
    return lambda key, owner_key: TimerStarted(key, owner_key, start.index, *schedule)
