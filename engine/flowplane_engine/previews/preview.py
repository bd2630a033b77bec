"""Puts a preview together. Reading and comparing take long and need no state, so a node runs them in a thread."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.commands.deployments import (
    identify_model,
    identify_preview,
    is_camunda7,
    kind_of,
    warn_of_ignored_priorities,
)
from flowplane_engine.core.flow.bindings import list_called_ids, list_needs, name_tagged, name_target, warn_of_missing
from flowplane_engine.core.flow.command_limits import MAX_DEPLOYED_BYTES
from flowplane_engine.core.records.changes import FileOrigin
from flowplane_engine.core.rejections import CommandRejected, ElementRejected
from flowplane_engine.core.tables.files import Form, read_form_tag, read_models
from flowplane_engine.languages.bpmn import document
from flowplane_engine.languages.bpmn.camunda7.files import classify_file
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import Process, ResourceKind
from flowplane_engine.languages.bpmn.missing_values import drop_provided
from flowplane_engine.languages.bpmn.reader import ModelError
from flowplane_engine.languages.bpmn.warnings import (
    MAX_WARNINGS,
    MORE_WARNINGS,
    ModelErrorWithWarnings,
    ModelWarning,
    WarningCode,
)
from flowplane_engine.languages.dmn.model import DecisionFile
from flowplane_engine.previews.bundles import read_deployed
from flowplane_engine.previews.changes import list_changes, show_text
from flowplane_engine.previews.drawing import draw
from flowplane_engine.previews.later_work import LaterWork, list_origins
from flowplane_engine.previews.schemas import KINDS
from flowplane_engine.protocol.migrations import MigrationPreview, begin_preview
from flowplane_engine.protocol.refusals import Refused

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Iterator

    from flowplane_engine.core.commands.deployments import Model
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.state.state import State
    from flowplane_engine.previews.schemas import (
        CalledModel,
        DeploymentPreview,
        FileLinks,
        FilePreview,
        ModelPreview,
        ModelProblem,
    )

# These hold for a whole preview, so that its response and its page stay of a usable size.
_MAX_CHANGED_LINES: Final = 2000
_MAX_DIAGRAMS: Final = 30
_MAX_SHAPES: Final = 5000
_MAX_CALLS: Final = 100
_MAX_PROBLEMS: Final = 1000
# A request that names a dialect may be for a migration report, which is to be complete.
_MAX_REPORTED_PROBLEMS: Final = 10_000


class Previewer:
    """Fills `result` in three steps: `read`, `plan` and `compare`. `targets` is for a `MigrationCheck`."""

    def __init__(self, files: dict[str, bytes], choice: DialectChoice = DialectChoice.IF_REFUSED) -> None:
        self._choice = choice
        self._contents = files
        self._files: dict[str, FilePreview] = {
            name: {"name": name, "errors": [], "warnings": [], "models": []} for name in files
        }
        self._max_problems = min(_MAX_PROBLEMS // len(files), MAX_WARNINGS)
        if choice is not DialectChoice.IF_REFUSED:
            self._max_problems = min(_MAX_REPORTED_PROBLEMS // len(files), _MAX_PROBLEMS)
        self._models: list[tuple[str, Model]] = []
        self._tags: dict[str, str] = {}
        self._pairs: list[tuple[ModelPreview, Model, bytes, bytes]] = []
        self.targets: dict[str, tuple[Process, MigrationPreview]] = {}
        self.result: DeploymentPreview = {
            "is_valid": True,
            "preview_id": "",
            "errors": [],
            "files": list(self._files.values()),
        }

    def read(self, deployed_forms: Container[bytes]) -> None:
        """Check each file by itself."""
        for name, content in self._contents.items():
            try:
                self._models += [(name, it) for it in read_models(name, content, deployed_forms, self._choice)]
            except ModelError as error:
                self._add_errors(name, error.element_ids)
                if isinstance(error, ModelErrorWithWarnings):
                    # Only the cluster knows whether it needs these, and a refused file is not compared with it.
                    of_cluster = WarningCode.NO_TIME_ZONE, WarningCode.UNDECLARED_CLASSES
                    self.warn(name, [it for it in error.warnings if it.code not in of_cluster])
                self._files[name]["models"] += islice(_list_invalid_processes(content), _MAX_DIAGRAMS)
        self._tags = {name: tag for _, model in self._models for name, tag in _read_tags(model).items()}

    def plan(self, engine: Engine, max_format: int) -> None:
        """Check the valid files against each other and against the first partition."""
        state, changed = engine.state, set[int]()
        try:
            if self._models:
                changed = {id(it) for _, it in engine.plan_deployment(self._models, max_format).changed}
        except ElementRejected as error:
            self._add_errors(error.resource_name, {error.problem: error.element_id})
        except CommandRejected as error:
            self.result["errors"].append(error.message)
            self.result["is_valid"] = False
        self.result["preview_id"] = self.identify(state)
        # Without a plan, any model may get a new version.
        renewed = {
            name
            for _, it in self._models
            if id(it) in changed or not self.result["is_valid"]
            for name in _read_tags(it)
        }
        for name, model in self._models:
            self._files[name]["models"].append(self._place(state, model, self._contents[name], id(model) in changed))
            if isinstance(model, Process):
                self.warn(name, warn_of_missing(state, model, self._tags, renewed))
                if self.result["is_valid"] and id(model) not in changed:
                    self.warn(name, warn_of_ignored_priorities(state, model))
            elif isinstance(model, DecisionFile):
                self.warn(name, _warn_of_moves(state, model))
            self.warn(name, drop_provided(model.warnings, state.cluster_variables.platform, state.controls.time_zone))
        self.result["calls"] = list(islice(self._list_calls(state), _MAX_CALLS))

    def identify(self, state: State) -> str:
        """Return the preview's id, which needs only `read`."""
        return identify_preview(state, [it for _, it in self._models])

    def warn_of_later_work(self, state: State, origins: dict[str, FileOrigin], bases: dict[str, str]) -> None:
        """Call this before `plan`, whose warnings may use up a file's limit. The arguments are by the files' names."""
        later_work = LaterWork(state)
        for name, model in self._models:
            self.warn(name, later_work.check(model, self._contents[name], origins[name], bases[name]))

    def choose_targets(self, versions: dict[str, int]) -> None:
        """Instead of `plan`, give the processes the versions that another node has planned for them."""
        for _, model in self._models:
            if isinstance(model, Process) and model.id in versions and model.id not in self.targets:
                model.version = versions[model.id]
                self.targets[model.id] = model, begin_preview()

    def check_separately(self, engine: Engine) -> None:
        """Instead of `plan`, check each file without the others, so that no file hides another one's problem."""
        state = engine.state
        for name, file in self._files.items():
            models = [model for owner, model in self._models if owner == name]
            if file["errors"] and self._choice is DialectChoice.CAMUNDA7:
                self._accept_if_only_stored(name)
            try:
                if models:
                    engine.check_file(name, models)
            except ElementRejected as error:
                self._add_errors(name, {error.problem: error.element_id})
            except CommandRejected as error:
                self._add_errors(name, {error.message: ""})
            for model in models:
                file["models"].append(_describe_model(model))
                self.warn(
                    name, drop_provided(model.warnings, state.cluster_variables.platform, state.controls.time_zone)
                )
            file["links"] = self._describe_links(state, name, models)

    def _accept_if_only_stored(self, name: str) -> None:
        """A report in this dialect is for a deployment through /engine-rest, which takes sketches too."""
        _, warning = classify_file(name, self._contents[name])
        if warning:
            self._files[name].update({"errors": [], "models": []})
            self.warn(name, [warning])
            self.result["is_valid"] = not any(file["errors"] for file in self._files.values())

    def _describe_links(self, state: State, name: str, models: list[Model]) -> FileLinks:
        links: FileLinks = {"sha256": hashlib.sha256(self._contents[name]).hexdigest(), "defines": [], "needs": []}
        if self._files[name]["errors"]:
            return links
        for model in models:
            tags = _read_tags(model)
            links["defines"] += [*tags, *(name_tagged(target, tag) for target, tag in tags.items() if tag)]
            if isinstance(model, DecisionFile) and not model.is_single_decision:
                links["defines"].append(f"DMN file:{model.id}")
        needs = (need for model in models if isinstance(model, Process) for need in list_needs(state, model))
        for need in islice(needs, self._max_problems):
            problem: ModelProblem = {
                "element_id": show_text(need.element_id),
                "code": WarningCode.MISSING_MODEL,
                "message": need.message,
            }
            links["needs"].append({"name": need.name, "is_error": need.is_required, "problem": problem})
        if next(needs, None):
            message = f"Only the first {self._max_problems} calls of other models were checked."
            self.warn(name, [ModelWarning("", WarningCode.MISSING_MODEL, message)])
        return links

    def _list_calls(self, state: State) -> Iterator[CalledModel]:
        processes = (it for _, it in self._models if isinstance(it, Process))
        digests: dict[int, str] = {}
        origins = list_origins(state)
        for kind, model_id in dict.fromkeys(called for it in processes for called in list_called_ids(it)):
            if name_target(kind, model_id) in self._tags:
                continue
            key = state.catalogue.find_latest(kind, model_id)
            if key and key not in digests:
                digests[key] = hashlib.sha256(read_deployed(state, key)[1]).hexdigest()
            called: CalledModel = {"kind": kind.value, "id": model_id, "deployed_sha256": digests.get(key)}
            if key in origins and origins[key].draft_id:
                called["deployed_draft_id"] = origins[key].draft_id
            yield called

    def warn(self, name: str, warnings: Iterable[ModelWarning]) -> None:
        """Add warnings to a file."""
        found = self._files[name]["warnings"]
        for warning in islice(warnings, self._max_problems + 1 - len(found)):
            element_id, code, message = warning if len(found) < self._max_problems else MORE_WARNINGS
            found.append({"element_id": element_id, "code": code, "message": message})

    def compare(self) -> None:
        """Add the changes and the diagrams."""
        lines, unread = _MAX_CHANGED_LINES, 2 * MAX_DEPLOYED_BYTES
        for index, (shown, model, before, after) in enumerate(self._pairs):
            unread -= len(before) + len(after)
            shown["has_more_changes"] = True
            # A form can be nested more deeply than it can be written again.
            with suppress(RecursionError):
                if unread > 0:
                    lines -= _add_changes(shown, model, before, after, lines // (len(self._pairs) - index))
        self._draw()

    def _draw(self) -> None:
        files = sorted(self._files.values(), key=lambda it: not it["errors"])
        processes = ((file["name"], it) for file in files for it in file["models"] if it["kind"] == "process")
        shapes = 0
        for name, shown in islice(processes, _MAX_DIAGRAMS):
            # A large model has no diagram. Neither has an invalid one whose parts do not fit together.
            with suppress(Refused, LookupError, ValueError, RecursionError):
                shown["diagram"] = diagram = draw(self._contents[name], shown["id"])
                if (shapes := shapes + len(diagram["shapes"]) + len(diagram["edges"])) > _MAX_SHAPES:
                    return

    def _add_errors(self, name: str, element_ids: dict[str, str]) -> None:
        found = list(islice(element_ids.items(), self._max_problems))
        if further := len(element_ids) - len(found):
            found.append((f"Further problems: {further:,}.", ""))
        for message, element_id in found:
            self._files[name]["errors"].append(
                {"element_id": show_text(element_id), "code": "INVALID", "message": message}
            )
        self.result["is_valid"] = False

    def _place(self, state: State, model: Model, content: bytes, is_changed: bool) -> ModelPreview:
        """Describe a model beside the latest version of its id."""
        kind, catalogue = kind_of(model), state.catalogue
        shown = _describe_model(model)
        shown["version"] = version = catalogue.next_version(kind, model.id)
        if not (key := catalogue.find_latest(*identify_model(model))):
            return shown
        shown["latest_version"] = latest = catalogue.identify(key)[1]
        before = state.latest[model.id].xml if isinstance(model, Process) else state.resources.by_key[key].content
        if before != content:
            self._pairs.append((shown, model, before, content))
        elif not is_changed:
            shown["version"] = version = latest
        if isinstance(model, Process) and model.id not in self.targets:
            result = begin_preview()
            model.version, shown["migration"], self.targets[model.id] = version, result, (model, result)
        return shown


def _add_changes(shown: ModelPreview, model: Model, before: bytes, after: bytes, max_lines: int) -> int:
    """Return how many lines the changes take."""
    lines = 0
    for change in list_changes(kind_of(model), model.id, before, after):
        shown["changes"].append(change)
        room, lines = max_lines - lines, lines + 1 + len(change["properties"])
        if len(change["properties"]) >= room:
            del change["properties"][room:]
            return max_lines
    shown["has_more_changes"] = False
    return lines


def _describe_model(model: Model) -> ModelPreview:
    shown = _describe(kind_of(model), model.id, "" if isinstance(model, Form) else model.name)
    if is_camunda7(model):
        shown["is_camunda7"] = True
    return shown


def _describe(kind: ResourceKind, model_id: str, name: str) -> ModelPreview:
    return {
        "kind": KINDS[kind],
        "id": model_id,
        "name": show_text(name or model_id),
        "version": None,
        "latest_version": None,
        "changes": [],
        "has_more_changes": False,
        "diagram": None,
        "migration": None,
    }


def _list_invalid_processes(content: bytes) -> Iterator[ModelPreview]:
    with suppress(document.DocumentError):
        processes = list(document.children(document.parse_xml(content), "process"))
        for it in [it for it in processes if document.flag(it, "isExecutable")] or processes:
            yield _describe(ResourceKind.PROCESS, document.attribute(it, "id"), document.attribute(it, "name"))


def _read_tags(model: Model) -> dict[str, str]:
    if isinstance(model, DecisionFile):
        return {name_target(ResourceKind.DECISION, it.id): it.version_tag for it in model.decisions}
    tag = read_form_tag(model.content) if isinstance(model, Form) else model.version_tag
    return {name_target(kind_of(model), model.id): tag}


def _warn_of_moves(state: State, file: DecisionFile) -> Iterator[ModelWarning]:
    """A file with a new id would otherwise look as if it replaced nothing."""
    for it in file.decisions:
        if (latest := state.resources.latest_decisions.get(it.id)) and latest.file.id != file.id:
            message = f"The decision {it.id!r} replaces the one in the DMN file {latest.file.id!r}."
            yield ModelWarning(show_text(it.id), WarningCode.MOVED_DECISION, show_text(message))
