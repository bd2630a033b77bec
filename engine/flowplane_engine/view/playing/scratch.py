"""Builds a scratch engine: the real core with its own empty state, which has only the models that are needed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Final, TypeAlias

from flowplane_engine.core.commands.deployments import list_callable
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.flow.bindings import list_calls
from flowplane_engine.core.limits.memory_limits import MemoryLimits
from flowplane_engine.core.records import events as e
from flowplane_engine.core.records.requests import Controls, SetClusterVariables
from flowplane_engine.core.rejections import CommandRejected, ElementRejected
from flowplane_engine.core.tables.files import read_models
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.graph import Process, ResourceKind
from flowplane_engine.languages.bpmn.reader import ModelError, restore_process
from flowplane_engine.previews.contents import list_models
from flowplane_engine.previews.files import decode_files
from flowplane_engine.protocol.versions import ReadVersions, Versions, WantedModel
from flowplane_engine.view.playing.jobs import DraftContent, ReadDraft
from flowplane_engine.view.playing.schemas import MAX_PLAYED_BYTES

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from flowplane_engine.core.commands.deployments import Deployed, Model
    from flowplane_engine.view.playing.schemas import FileProblem, PlayedFiles

VersionReader: TypeAlias = Callable[[ReadVersions], Versions]
DraftReader: TypeAlias = Callable[[ReadDraft], DraftContent | None]
ModelName: TypeAlias = tuple[ResourceKind, str]

_MAX_PROBLEMS: Final = 100
# With these, the scratch engine has about as many bytes as a large deployment and what it calls.
_MAX_CALLED_BYTES: Final = 8 * 1024 * 1024


class InvalidFiles(Exception):
    """A deployment of the files would be refused."""

    def __init__(self, problems: list[FileProblem]) -> None:
        super().__init__()
        self.problems = problems[:_MAX_PROBLEMS]


def make_engine(versions: Versions) -> Engine:
    """Return an engine in which these versions are deployed. No start event starts anything by itself."""
    engine = Engine()
    # The virtual clock stands still while a long chain of steps goes on.
    engine.take_over(MemoryLimits(pause_ms=0))
    by_key: dict[int, e.Event] = {process.key: process for process in versions.processes}
    by_key |= {resource.key: e.ResourceDeployed(resource) for resource in versions.resources}
    engine.apply_all(by_key[key] for key in sorted(by_key))
    engine.apply_all(
        [
            e.ClusterVariablesSet(SetClusterVariables(versions.cluster_variables, is_complete=True)),
            e.ControlsChanged(Controls(tenant_id=versions.tenant_id, time_zone=versions.time_zone)),
        ]
    )
    return engine


@dataclass
class Deployment:
    """Some files with all that they call, as if they were deployed in the cluster.

    Attributes:
        versions: those of the cluster.
        called: the models that the request's own files lack, each with the id of its draft if it is from one.
    """

    read_versions: VersionReader
    read_draft: DraftReader | None = None
    versions: Versions = field(default_factory=Versions)
    called: dict[ModelName, str | None] = field(default_factory=dict)
    files: dict[str, bytes] = field(default_factory=dict)
    _choice: DialectChoice = DialectChoice.IF_REFUSED
    _defined: set[ModelName] = field(default_factory=set)
    _asked: set[WantedModel] = field(default_factory=set)
    _called_bytes: int = 0

    def add_files(self, body: PlayedFiles) -> None:
        """Read a request's files, and collect what they call. Raises `InvalidFiles` or `Refused`."""
        self._choice = DialectChoice(body.dialect or "")
        files = decode_files([(file.name, file.content_base64) for file in body.files], MAX_PLAYED_BYTES)
        models = self._read_files(files)
        # Their latest versions tell which of the files are changes, and which numbers those get.
        replaced = [WantedModel(*name) for name in sorted(self._defined)]
        self.add_calls([*replaced, *(wanted for model in models for wanted in _list_wanted(model))])

    def add_calls(self, wanted: Sequence[WantedModel]) -> None:
        """Collect some models and all that they call. Raises `InvalidFiles`."""
        while new := [it for it in dict.fromkeys(wanted) if it not in self._asked]:
            self._asked.update(new)
            models = [model for it in new for model in self._add_draft(it)]
            models += self._add_versions(self.read_versions(ReadVersions(new)))
            wanted = [it for model in models for it in _list_wanted(model)]
            if self._called_bytes > _MAX_CALLED_BYTES:
                self.versions.is_complete = False
                return

    def deploy(self, now: int) -> tuple[Engine, list[Deployed]]:
        """Return a new engine that has all of it, and what the files have become there. Raises `InvalidFiles`."""
        engine = make_engine(self.versions)
        engine.set_time(now)
        try:
            deployed = engine.deploy(list(self.files.items()), choice=self._choice)
        except ElementRejected as error:
            raise InvalidFiles([_describe(error.resource_name, error.element_id, error.problem)]) from None
        except CommandRejected as error:
            raise InvalidFiles([_describe("", "", error.message)]) from None
        engine.take_events()
        # These are the timers and signals of start events, which would start further instances.
        engine.apply_all([e.WaitEnded(key) for key in engine.state.waits])
        return engine, deployed

    def _read_files(self, files: dict[str, bytes]) -> list[Model]:
        models: list[Model] = []
        problems: list[FileProblem] = []
        for name, content in files.items():
            try:
                models += read_models(name, content, choice=self._choice)
            except ModelError as error:
                problems += [_describe(name, element_id, message) for message, element_id in error.element_ids.items()]
        if problems:
            raise InvalidFiles(problems)
        self.files |= files
        self._defined.update(name for model in models for name in list_callable(model))
        return models

    def _add_draft(self, wanted: WantedModel) -> list[Model]:
        if wanted.id is None or (name := (wanted.kind, wanted.id)) in self._defined:
            return []
        self.called.setdefault(name, None)
        if self.read_draft is None or (draft := self.read_draft(ReadDraft(wanted.kind.value, wanted.id))) is None:
            return []
        listed = list_models(draft.content, is_form=wanted.kind is ResourceKind.FORM)
        names = [(ResourceKind(model["kind"]), model["id"]) for model in listed]
        # One deployment cannot have a model twice, so this is likely a copy of a file that it has already.
        if not self._defined.isdisjoint(names):
            return []
        self.called |= dict.fromkeys(names, draft.id)
        self._called_bytes += len(draft.content)
        file_name = f"{draft.id}/{draft.file_name}" if draft.file_name in self.files else draft.file_name
        return self._read_files({file_name: draft.content})

    def _add_versions(self, found: Versions) -> list[Process]:
        versions = self.versions
        known = {it.key for it in versions.processes} | {it.key for it in versions.resources}
        processes = [it for it in found.processes if it.key not in known]
        resources = [it for it in found.resources if it.key not in known]
        versions.processes += processes
        versions.resources += resources
        versions.cluster_variables = found.cluster_variables
        versions.tenant_id = found.tenant_id
        versions.time_zone = found.time_zone
        versions.is_complete &= found.is_complete
        self._called_bytes += sum(len(it.xml) for it in processes) + sum(len(it.content) for it in resources)
        return [
            restore_process(it.xml, it.process_id, it.element_ids, it.key, it.version, is_camunda7=it.is_camunda7)
            for it in found.processes
            if self._may_run(it.process_id)
        ]

    def _may_run(self, process_id: str) -> bool:
        """Return whether a deployed version can be called. Only a binding reaches one that the files replace."""
        kind = ResourceKind.PROCESS
        is_bound = not self._asked.isdisjoint({WantedModel(kind, process_id, True), WantedModel(kind, None, True)})
        return is_bound or (kind, process_id) not in self._defined


def _list_wanted(model: Model) -> Iterator[WantedModel]:
    if isinstance(model, Process):
        for kind, model_id, is_bound in list_calls(model):
            yield WantedModel(kind, model_id, is_bound)


def _describe(file_name: str, element_id: str, message: str) -> FileProblem:
    return {"file_name": file_name, "element_id": element_id, "message": message}
