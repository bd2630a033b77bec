"""Versions of processes, decisions and forms: deploys new ones, and finds those that are deployed."""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import compress
from typing import TYPE_CHECKING, TypeAlias

from msgspec.structs import astuple, replace

from flowplane_engine.core.commands.start_timers import continue_cycles
from flowplane_engine.core.flow.bindings import (
    find_imported_key,
    has_bound_calls,
    list_targets,
    name_target,
    warn_of_forms,
)
from flowplane_engine.core.flow.command_limits import MAX_DEPLOYED_BYTES
from flowplane_engine.core.flow.tokens import CannotContinue
from flowplane_engine.core.limits.memory_limits import MEGABYTE
from flowplane_engine.core.partitioning import ALL_OTHERS
from flowplane_engine.core.records.events import ProcessDeployed, ResourceDeployed, WaitEnded
from flowplane_engine.core.records.requests import AddDecisions, AddForm, AddPackedProcess, AddProcess
from flowplane_engine.core.rejections import CommandRejected, ElementRejected, RejectionCode
from flowplane_engine.core.state.formats import (
    BUSINESS_ID_FORMAT,
    CONDITIONS_FORMAT,
    CONTROLS_FORMAT,
    DECISIONS_FORMAT,
    FLOW_CONTROL_FORMAT,
    INBOX_FORMAT,
    OUTAGES_FORMAT,
    check_format,
    require_format,
)
from flowplane_engine.core.tables.files import Form, read_models
from flowplane_engine.core.variables.output_collections import passes_collection
from flowplane_engine.languages.bpmn.cron import is_cron
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import Element, EventType, Process, ResourceKind
from flowplane_engine.languages.bpmn.missing_values import drop_provided
from flowplane_engine.languages.bpmn.problems import MAX_REPORT_CHARACTERS, shorten
from flowplane_engine.languages.bpmn.reader import ModelError
from flowplane_engine.languages.bpmn.warnings import ModelWarning, WarningCode
from flowplane_engine.languages.dmn.model import DecisionFile
from flowplane_engine.languages.dmn.reader import prepare_file
from flowplane_engine.languages.feel import Context, EvaluationError

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.records.requests import AddResource
    from flowplane_engine.core.state.state import State
    from flowplane_engine.core.waits.catching import EventCatcher, PlannedWait
    from flowplane_engine.languages.dmn.model import Decision


Model: TypeAlias = Process | DecisionFile | Form
CheckedFiles: TypeAlias = dict[bytes, Sequence[Model] | ModelError]
# If an expression gives the called id, a process is bound to every model of that kind in its deployment.
_MAX_BOUND_VERSIONS = 100_000
_KINDS = {Process: "processes", DecisionFile: "DMN files", Form: "forms"}
_STALE_PREVIEW = (
    "Since the preview, a version of these models was deployed or deleted, or the files have changed. "
    "Nothing was deployed. Check the new preview."
)


@dataclass(frozen=True, slots=True)
class Deployed:
    """A process, DMN file or form of a deployment. Its version is an older one when its file has not changed since."""

    model: Process | DecisionFile | AddForm
    resource_name: str
    warnings: Sequence[ModelWarning] = ()
    is_new: bool = False


@dataclass(frozen=True, slots=True)
class DeploymentPlan:
    """The models that get a new version, the waits of their start events, and the data format that they need."""

    changed: list[tuple[str, Model]]
    waits: dict[str, list[PlannedWait]]
    format: int


class Deployments:
    """The deployed versions of a partition."""

    def __init__(self, tokens: Tokens, catcher: EventCatcher) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._catcher = catcher

    def deploy(
        self,
        resources: Sequence[tuple[str, bytes]],
        max_format: int,
        checked: CheckedFiles,
        preview_id: str,
        choice: DialectChoice,
    ) -> list[Deployed]:
        """Deploy files atomically. `max_format` is the highest data format that all nodes read.

        Raises:
            CommandRejected: one of them cannot be deployed, or a `preview_id` is out of date.
        """
        checked = list_checked(self._state, choice) | checked
        forms = [form.content for form in self._state.resources.forms.values()]
        read = _read_all(resources, checked, forms, choice)
        plan = self.plan(read, max_format)
        # A repeat of the same request finds nothing to change, and succeeds.
        if preview_id and plan.changed and preview_id != identify_preview(self._state, [model for _, model in read]):
            raise CommandRejected(RejectionCode.INVALID_STATE, _STALE_PREVIEW)
        require_format(self._tokens, plan.format, max_format)
        last_key = self._state.last_key
        for name, model in plan.changed:
            if isinstance(model, Process):
                self._install(name, model, continue_cycles(self._state, model, plan.waits[model.id]))
            else:
                self._install_resource(name, model, {})
        return [self._describe(name, model, last_key) for name, model in read]

    def plan(self, read: list[tuple[str, Model]], max_format: int) -> DeploymentPlan:
        """Check models as their deployment does, but leave the state as it is. Raises `CommandRejected`."""
        changed = self._find_changed(read)
        models = [model for _, model in changed]
        _check_deployment(read, models)
        waits = {
            model.id: self._plan_start_events(name, model) for name, model in changed if isinstance(model, Process)
        }
        feature = next(
            (model.recent_feature for model in models if not isinstance(model, Form) and model.recent_feature), ""
        )
        if any(isinstance(model, Process) and has_bound_calls(model) for model in models):
            feature = "Bindings of processes and decisions"
        if feature:
            needed = CONTROLS_FORMAT
        else:
            needed = max(map(_format_of, models), default=1)
        if any(map(is_camunda7, models)):
            feature = "Models of Camunda 7"
            needed = FLOW_CONTROL_FORMAT
        if any(isinstance(model, Process) and model.has_job_priorities for model in models):
            needed = FLOW_CONTROL_FORMAT
            feature = "Job priorities"
        for model in models:
            if not isinstance(model, Form) and model.newest_feature:
                needed = OUTAGES_FORMAT
                feature = model.newest_feature
        for model in models:
            if isinstance(model, Process) and model.latest_feature:
                needed = INBOX_FORMAT
                feature = model.latest_feature
        check_format(self._state, needed, max_format, feature)
        return DeploymentPlan(changed, waits, needed)

    def check_file(self, name: str, models: list[Model]) -> None:
        """Make those checks of `plan` that no other file affects. Raises `CommandRejected`."""
        _check_deployment([(name, model) for model in models], models)
        for model in models:
            if isinstance(model, Process):
                self._plan_start_events(name, model)

    def _describe(self, name: str, model: Model, last_key: int) -> Deployed:
        latest = self._find_latest(model)
        if isinstance(latest, Process):
            of_version = [*warn_of_forms(self._state, latest), *_warn_of_missing_collections(latest)]
            of_version += _warn_of_ignored_ids(latest)
        else:
            of_version = []
        warnings = drop_provided(model.warnings, self._state.cluster_variables.platform, self._state.controls.time_zone)
        warnings += warn_of_ignored_priorities(self._state, model)
        return Deployed(latest, name, [*of_version, *warnings], is_new=latest.key > last_key)

    def _find_changed(self, read: list[tuple[str, Model]]) -> list[tuple[str, Model]]:
        """Return the models that get a new version, and bind the processes to their targets.

        An unchanged process also gets a new version if a model to which it is bound gets one.
        """
        catalogue = self._state.catalogue
        versions: dict[str, int] = {}
        is_new = [not self._is_known(model) for _, model in read]
        for index, (_, model) in enumerate(read):
            if is_new[index]:
                for kind, model_id in list_callable(model):
                    versions[name_target(kind, model_id)] = catalogue.next_version(kind, model_id)
            else:
                for kind, model_id, version in catalogue.deployed[self._find_latest(model).key]:
                    versions[name_target(kind, model_id)] = version
        users: dict[str, list[tuple[int, Process]]] = {}
        count = 0
        for index, (name, model) in enumerate(read):
            if isinstance(model, Process):
                for target in list_targets(name, model, versions):
                    users.setdefault(target, []).append((index, model))
                    count += 1
            if count > _MAX_BOUND_VERSIONS:
                reason = f"The processes of a deployment can be bound to {_MAX_BOUND_VERSIONS:,} versions in all."
                raise CommandRejected(RejectionCode.INVALID_ARGUMENT, f"{reason} Deploy fewer at a time.")
        pending = list(users)
        while pending:
            target = pending.pop()
            for index, process in users.get(target, ()):
                process.bound[target] = versions[target]
                if not is_new[index] and self._state.latest[process.id].bound.get(target) != versions[target]:
                    is_new[index] = True
                    own = name_target(ResourceKind.PROCESS, process.id)
                    versions[own] = catalogue.next_version(ResourceKind.PROCESS, process.id)
                    pending.append(own)
        return list(compress(read, is_new))

    def _find_latest(self, model: Model) -> Process | DecisionFile | AddForm:
        match model:
            case Process():
                return self._state.latest[model.id]
            case DecisionFile() if model.is_camunda7:
                # Other files may have the same id.
                return self._state.resources.latest_decisions[model.decisions[0].id].file
            case DecisionFile():
                return self._state.resources.latest_files[model.id]
            case Form():
                return self._state.resources.latest_forms[model.id]

    def _is_known(self, model: Model) -> bool:
        try:
            latest = self._find_latest(model)
        except KeyError:
            return False
        if isinstance(latest, DecisionFile):
            # Another file may have taken over one of its decisions.
            decisions = self._state.resources.latest_decisions
            if any(decisions[decision.id].key != decision.key for decision in latest.decisions):
                return False
        return _content_of(latest) == _content_of(model) and is_camunda7(latest) == is_camunda7(model)

    def _install_resource(self, name: str, model: DecisionFile | Form, former: dict[str, tuple[int, str]]) -> None:
        """`former` has the number and the id that each imported decision had."""
        next_version = self._state.catalogue.next_version
        key = self._state.next_key()
        resource: AddResource
        if isinstance(model, Form):
            resource = AddForm(key, next_version(ResourceKind.FORM, model.id), model.content, model.id)
        else:
            decisions = {
                decision.id: (key + index, next_version(ResourceKind.DECISION, decision.id))
                for index, decision in enumerate(model.decisions)
            }
            decisions |= {it: (decisions[it][0], number) for it, (number, _) in former.items()}
            former_ids = {it: former_id for it, (_, former_id) in former.items()}
            version = next_version(ResourceKind.DMN_FILE, model.id)
            resource = AddDecisions(
                key + len(decisions),
                version,
                model.xml,
                decisions,
                name,
                is_camunda7=model.is_camunda7,
                former_ids=former_ids,
            )
        self._add_everywhere(resource)

    def _add_everywhere(self, resource: AddResource) -> None:
        self.add_resource(resource)
        self._tokens.send(ALL_OTHERS, resource)

    def add_resource(self, resource: AddResource) -> None:
        """Add a version of a DMN file or a form."""
        if not self._state.catalogue.has_had(resource.key):
            if isinstance(resource, AddDecisions) and resource.is_camunda7:
                require_format(self._tokens, FLOW_CONTROL_FORMAT, FLOW_CONTROL_FORMAT)
            if isinstance(resource, AddDecisions) and resource.former_ids:
                require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            resources = self._state.resources
            if isinstance(resource, AddForm):
                self._check_order(resource.key, resources.latest_forms.get(resource.form_id))
            else:
                # Only compiling the file would tell its id.
                self._check_order(resource.key, *resources.latest_files.values())
            self._tokens.emit(ResourceDeployed(resource))

    def find_decision(self, decision_id: str, decision_key: int) -> Decision:
        """Return the version with this key, or else the latest one.

        Raises:
            CommandRejected: there is none.
        """
        deployed = self._state.resources
        if decision_key:
            decision = deployed.find_decision(decision_key)
        else:
            decision = deployed.latest_decisions.get(decision_id)
        if decision is None:
            if decision_key:
                description = f"key {decision_key}"
            else:
                description = f"id {decision_id!r}"
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No decision with the {description} is deployed.")
        return decision

    def _plan_start_events(
        self, resource_name: str, process: Process, only: Sequence[EventType] = tuple(EventType)
    ) -> list[PlannedWait]:
        """Evaluate a process's start events. Messages need no subscription: their names are stored on the process."""
        context = Context({}, self._state.now, self._state.cluster_variables.platform, self._state.controls.time_zone)
        waits: list[PlannedWait] = []
        for start in process.start_events:
            assert start.event is not None
            if start.event.type not in only:
                continue
            if start.condition is not None:
                # A conditional start event needs no wait: a client asks for its evaluation, on any partition.
                continue
            refusal = f"The start event {start.label}"
            try:
                if start.event.type is not EventType.MESSAGE:
                    waits += self._catcher.plan_waits([start], context)
                    continue
                name: str = start.event.name.evaluate(context, "string")
            except (EvaluationError, CannotContinue) as error:
                raise ElementRejected(resource_name, start.id, f"{refusal} cannot be evaluated: {error}.") from None
            if name in process.start_messages:
                other = process.element_ids[process.start_messages[name]]
                raise ElementRejected(resource_name, start.id, f"{refusal} waits for the same message as {other!r}.")
            process.start_messages[name] = start.index
        return waits

    def _install(
        self, resource_name: str, process: Process, waits: list[PlannedWait], former: tuple[int, str] | None = None
    ) -> None:
        """`former` is the number and the id that an imported version had."""
        state = self._state
        previous = state.latest.get(process.id)
        if previous is not None:
            for wait in state.instances[previous.key].waits:
                self._tokens.emit(WaitEnded(wait.key))
        key = state.next_key()
        version, former_id = former or (state.catalogue.next_version(ResourceKind.PROCESS, process.id), "")
        request = AddProcess(
            key,
            version,
            process.id,
            resource_name,
            process.xml,
            process.element_ids,
            process.start_messages,
            process.bound,
            is_camunda7=process.is_camunda7,
            has_job_priorities=process.has_job_priorities,
            copies_collections=passes_collection(process) and self._tokens.can_use_format(OUTAGES_FORMAT),
            # The clients of an earlier version address its instances by their numeric keys.
            adopts_correlation_key=process.is_camunda7
            and bool(process.start_messages)
            and self._tokens.can_use_format(OUTAGES_FORMAT),
            former_id=former_id,
            imported_key=key if former_id else find_imported_key(state, process),
            passes_business_ids=process.has_business_ids and self._tokens.can_use_format(BUSINESS_ID_FORMAT),
        )
        self._add(request)
        self._tokens.send(ALL_OTHERS, request)
        self._catcher.open_waits(state.instances[key], waits)

    def receive(self, process: AddProcess) -> None:
        """Add a version without its timer and signal start events, which only the deploying partition runs."""
        if isinstance(process, AddPackedProcess):
            process = replace(process, xml=zlib.decompress(process.xml))
        self._tokens.written_bytes += len(process.xml)
        self._add(process)

    def _add(self, process: AddProcess) -> None:
        if not self._state.catalogue.has_had(process.key):
            if process.is_camunda7 or process.has_job_priorities:
                require_format(self._tokens, FLOW_CONTROL_FORMAT, FLOW_CONTROL_FORMAT)
            if process.copies_collections or process.adopts_correlation_key or process.imported_key:
                require_format(self._tokens, OUTAGES_FORMAT, OUTAGES_FORMAT)
            if process.passes_business_ids:
                require_format(self._tokens, BUSINESS_ID_FORMAT, BUSINESS_ID_FORMAT)
            self._check_order(process.key, self._state.latest.get(process.process_id))
            self._tokens.emit(ProcessDeployed(*astuple(process)))

    def _check_order(self, key: int, *latest: Process | DecisionFile | AddForm | None) -> None:
        """A version that was missed may follow a later one. An earlier release would make it the latest."""
        if any(version is not None and version.key > key for version in latest):
            require_format(self._tokens, OUTAGES_FORMAT, self._tokens.host.find_common_format(), "Missed versions")

    def find_process(self, process_id: str, version: int, process_key: int) -> Process:
        """Return the version with this key, or that version of a process, the latest when it is below 1.

        Raises:
            CommandRejected: there is none.
        """
        state = self._state
        if process_key:
            if process_key in state.catalogue.deleted:
                process = None
            else:
                process = state.processes.get(process_key)
            description = f"with the key {process_key}"
        elif version < 1:
            process = state.latest.get(process_id)
            description = f"with the id {process_id!r}"
        else:
            process = state.processes.get(state.catalogue.list_keys(ResourceKind.PROCESS, process_id).get(version, 0))
            description = f"with the id {process_id!r} in version {version}"
        if process is None:
            raise CommandRejected(RejectionCode.NOT_FOUND, f"No process {description} is deployed.")
        return process


def kind_of(model: Model | AddForm) -> ResourceKind:
    """Return under which kind the catalogue lists a model."""
    if isinstance(model, Process):
        return ResourceKind.PROCESS
    if isinstance(model, DecisionFile):
        return ResourceKind.DMN_FILE
    return ResourceKind.FORM


def identify_model(model: Model) -> tuple[ResourceKind, str]:
    """Return the kind and the id under which the catalogue lists the versions that a model replaces."""
    if isinstance(model, DecisionFile) and model.is_single_decision:
        return ResourceKind.DECISION, model.decisions[0].id
    return kind_of(model), model.id


def is_camunda7(model: Model | AddForm) -> bool:
    """Return whether a model is read as Camunda 7. Forms are the same in both dialects."""
    return isinstance(model, Process | DecisionFile) and model.is_camunda7


def _warn_of_missing_collections(version: Process) -> list[ModelWarning]:
    if version.copies_collections or not passes_collection(version):
        return []
    message = (
        f"Version {version.version} was deployed before all nodes ran release 1.9.0, so its called processes lack a "
        "large output collection that they do not name. In the next version each gets a copy, or an incident if that "
        "does not fit."
    )
    return [ModelWarning(version.id, WarningCode.IGNORED_SETTING, message)]


def _warn_of_ignored_ids(version: Process) -> list[ModelWarning]:
    if version.passes_business_ids or not version.has_business_ids:
        return []
    message = (
        f"Version {version.version} was deployed before all nodes ran release 1.10.0, so its calls ignore their "
        "businessId. Change the file in any way and deploy it again."
    )
    return [ModelWarning(version.id, WarningCode.IGNORED_SETTING, message)]


def warn_of_ignored_priorities(state: State, model: Model) -> list[ModelWarning]:
    """Warn if a model that gets no new version has job priorities, which its deployed version ignores."""
    if not isinstance(model, Process) or not model.has_job_priorities or state.latest[model.id].has_job_priorities:
        return []
    message = (
        f"The process {model.id!r} ignores its job priorities, because an engine before 1.8.0 deployed this version. "
        "Change the file to get a new version that follows them."
    )
    return [ModelWarning(model.id, WarningCode.IGNORED_SETTING, message)]


def identify_preview(state: State, models: Sequence[Model]) -> str:
    """Return a text that changes with the models' files, and with the versions that they would replace."""
    names = set()
    for model in models:
        names.add(identify_model(model))
        names.update(list_callable(model))
    keys = sorted(state.catalogue.find_latest(*name) for name in names)
    files = sorted(hashlib.sha256(content).hexdigest() for content in set(map(_content_of, models)))
    files += sorted(model.id for model in models if is_camunda7(model))
    return hashlib.sha256(repr((keys, files)).encode()).hexdigest()[:32]


def list_checked(state: State, choice: DialectChoice) -> CheckedFiles:
    """Return the DMN files that need no check. Programs deploy at every start, and a large table takes a while."""
    if choice is not DialectChoice.IF_REFUSED:
        return {}
    return {file.xml: [file] for file in state.resources.latest_files.values() if not file.is_camunda7}


def check_decisions(
    resources: Sequence[tuple[str, bytes]], choice: DialectChoice = DialectChoice.IF_REFUSED
) -> CheckedFiles:
    """Check DMN files ahead of their deployment, in any thread."""
    checked: CheckedFiles = {}
    for name, xml in resources:
        found = _read_new(name, xml, (), choice)
        if isinstance(found, ModelError):
            checked[xml] = found
        elif isinstance(found[0], DecisionFile):
            checked[xml] = found
            prepare_file(xml, is_camunda7=found[0].is_camunda7)
    return checked


def _read_new(name: str, content: bytes, forms: Sequence[bytes], choice: DialectChoice) -> Sequence[Model] | ModelError:
    try:
        return read_models(name, content, forms, choice)
    except ModelError as error:
        return error


def _read_all(
    resources: Sequence[tuple[str, bytes]], checked: CheckedFiles, forms: Sequence[bytes], choice: DialectChoice
) -> list[tuple[str, Model]]:
    """Return each model with its file's name. Raises `CommandRejected`, with the problems of all files."""
    read: list[tuple[str, Model]] = []
    refusals = []
    for name, content in resources:
        found = checked.get(content) or _read_new(name, content, forms, choice)
        if isinstance(found, ModelError):
            refusals.append(f"{name} cannot be deployed:\n{found}")
        else:
            read += [(name, model) for model in found]
    if refusals:
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, shorten("\n".join(refusals), 2 * MAX_REPORT_CHARACTERS))
    return read


def list_callable(model: Model) -> list[tuple[ResourceKind, str]]:
    """Return the names by which processes call what a model defines."""
    if isinstance(model, DecisionFile):
        return [(ResourceKind.DECISION, decision.id) for decision in model.decisions]
    return [(kind_of(model), model.id)]


def _content_of(model: Model | AddForm) -> bytes:
    if isinstance(model, Form | AddForm):
        return model.content
    return model.xml


def _format_of(model: Model) -> int:
    """Return the lowest data format that can hold a model."""
    if not isinstance(model, Process):
        return DECISIONS_FORMAT
    return max(map(_format_of_element, filter(None, model.elements)))


def _format_of_element(element: Element) -> int:
    if element.condition is not None or element.ad_hoc is not None:
        return CONDITIONS_FORMAT
    event = element.event
    has_cron = event is not None and event.timer.is_constant and is_cron(event.timer.text)
    if has_cron or element.decision is not None:
        return DECISIONS_FORMAT
    return 1


def _check_deployment(read: list[tuple[str, Model]], changed: list[Model]) -> None:
    """Validate the files of a deployment against each other.

    Raises:
        CommandRejected: they cannot be deployed together.
    """
    problem = ""
    files: dict[tuple[str, str], list[str]] = {}
    for name, model in read:
        if not (isinstance(model, DecisionFile) and model.is_single_decision):
            files.setdefault((_KINDS[type(model)], model.id), []).append(name)
        if isinstance(model, DecisionFile):
            for decision in model.decisions:
                files.setdefault(("decisions", decision.id), []).append(name)
    if not read:
        problem = "The deployment has no files."
    elif repeated := [(*key, names) for key, names in files.items() if len(names) > 1]:
        kind = repeated[0][0]
        ids = ", ".join(
            f"{model_id} (in {names[0]} and {names[1]})" for other, model_id, names in repeated if other == kind
        )
        problem = f"Two {kind} of the deployment have the same id: {ids}."
    elif sum(len(_content_of(model)) for model in changed) > MAX_DEPLOYED_BYTES:
        problem = (
            "The deployment has too many processes for the size of its files: each process is stored with its whole "
            f"file, which can be at most {MAX_DEPLOYED_BYTES // MEGABYTE} MB in one deployment. Deploy fewer at a time."
        )
    if problem:
        raise CommandRejected(RejectionCode.INVALID_ARGUMENT, problem)
