"""Tries a migration on the running instances, without changing one or loading it into the state."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.bpmn.graph import ResourceKind
from flowplane_engine.bpmn.problems import MAX_PROBLEM_LENGTH, shorten
from flowplane_engine.core.rejections import CommandRejected

if TYPE_CHECKING:
    from collections.abc import Iterator

    from flowplane_engine.bpmn.graph import Process
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.core.instances import ElementInstance
    from flowplane_engine.deploying.schemas import MigrationPreview

_MAX_OBSTACLES: Final = 10
_OTHER_REASONS: Final = "There are further reasons."


class MigrationCheck:
    """Adds one partition's instances to the results. `targets` has the new version of each process, and its result."""

    def __init__(self, engine: Engine, targets: dict[str, tuple[Process, MigrationPreview]]) -> None:
        self._engine = engine
        self._targets = targets
        self._checked: set[int] = set()
        self._versions = {
            key
            for target, _ in targets.values()
            for version, key in engine.state.catalogue.list_keys(ResourceKind.PROCESS, target.id).items()
            if version != target.version
        }

    def run(self) -> Iterator[None]:
        """Yield wherever commands may run."""
        if not self._versions:
            return
        yield from self._check_memory()
        pages = self._engine.state.pages
        if not (left := sum(pages.count("versions").get((str(it),), 0) for it in self._versions)):
            return
        # The trees of other processes are read only while called instances are missing.
        for (root_id,) in sorted(pages.count("trees"), key=lambda it: it[0] not in self._targets):
            for _, key, _ in pages.list_entries("trees", root_id):
                if left <= 0 and root_id not in self._targets:
                    break
                if pages.find_page(key):
                    with pages.copying_tree(key) as instances:
                        left -= len(self._versions & {it.element.process.key for it in instances})
                        for instance in instances:
                            self._check(instance)
                yield
        # Commands may have loaded some meanwhile.
        yield from self._check_memory()

    def _check_memory(self) -> Iterator[None]:
        instances = self._engine.state.instances
        for key in list(instances):
            if (instance := instances.get(key)) is not None:
                self._check(instance)
            yield

    def _check(self, instance: ElementInstance) -> None:
        process = instance.element.process
        # A version has an instance of its own, for its start events.
        is_running = instance.is_process_instance and instance.key != process.key
        if not is_running or process.key not in self._versions or instance.key in self._checked:
            return
        self._checked.add(instance.key)
        target, result = self._targets[process.id]
        result["checked_count"] += 1
        try:
            self._engine.check_migration(instance, target, {})
        except CommandRejected as error:
            _count_obstacle(result, shorten(error.message, MAX_PROBLEM_LENGTH), instance.key)
        else:
            result["migratable_count"] += 1


def _count_obstacle(result: MigrationPreview, reason: str, key: int) -> None:
    obstacles = result["obstacles"]
    if known := next((it for it in obstacles if it["reason"] in (reason, _OTHER_REASONS)), None):
        known["count"] += 1
    else:
        shown = reason if len(obstacles) < _MAX_OBSTACLES else _OTHER_REASONS
        obstacles.append({"reason": shown, "count": 1, "instance_key": str(key)})
