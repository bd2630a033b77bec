"""Models and steps that the tests of migrations share."""

import pytest
from flowplane_engine.core.engine import CommandRejected
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b


class Migrating(Scenario):
    """A scenario with one running instance, whose key is `key`."""

    def __init__(self, *files, **variables):
        super().__init__(*files)
        self.key = self.start(variables)

    def deploy(self, file):
        """Return a new version, even for an equal file."""
        (deployed,) = self.do(self.engine.deploy, [("next.bpmn", file + b" " * len(self.log))])
        return deployed.model

    def migrate(self, file, mappings="", *renewal):
        self.do(self.engine.migrate_instance, self.key, self.deploy(file).key, read_mappings(mappings), *renewal)

    def refuse(self, file, mappings="", *renewal):
        """Return the rejection of a migration, which must have changed nothing."""
        target = self.deploy(file)
        before = self.engine.snapshot()
        with pytest.raises(CommandRejected) as raised:
            self.do(self.engine.migrate_instance, self.key, target.key, read_mappings(mappings), *renewal)
        assert self.engine.snapshot() == before
        return raised.value


def read_mappings(text):
    """Read "a b>c", which maps a to itself and b to c."""
    return {pair.split(">")[0]: pair.split(">")[-1] for pair in text.split()}


def line(*parts, **options):
    """Return a process of these parts, of which a text is a service task."""
    return b.process(b.start(), *(b.service_task(it) if isinstance(it, str) else it for it in parts), **options)


def guarded(event, event_id="event", **options):
    """Return a process whose task `a` has a boundary event, which leads to `caught`."""
    return line("a", [b.boundary(event_id, "a", event, **options), b.service_task("caught")])


def forked(*branches, gateway=b.parallel, join_id="join"):
    """Return a process with a task for each letter of each branch, and `after` behind their join."""
    paths = (["fork", *map(b.service_task, branch), join_id] for branch in branches)
    return line(gateway("fork"), [gateway(join_id), b.service_task("after")], *paths)


def undoable(task_id, handler):
    """Return the compensation event of a task, and its handler."""
    event = b.boundary(f"{task_id}_event", task_id, b.compensation(), undo=handler)
    return [event], [b.service_task(handler, undoes=True)]


def compensating(task_id="a", handler=""):
    """Return a process that does a task, then `b`, and then compensates."""
    return line(task_id, "b", b.throw("undo", b.compensation()), *(undoable(task_id, handler) if handler else ()))
