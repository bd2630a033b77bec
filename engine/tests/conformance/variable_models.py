"""Short ways to play the models of the rules about variables and activities."""

import json

from flowplane_engine.core.commands.modification import Modification
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

CHILD = b.process(b.start(), b.service_task("child"), process_id="called")


def play(*path, variables=None, **options):
    """Start a process with this path after its start event. Return the scenario and the instance's key."""
    scenario = Scenario(CHILD, b.process(b.start(), *path))
    return scenario, scenario.start(variables, **options)


def part(*path, name="part", **options):
    """Return a subprocess with this path after its start event."""
    return b.subprocess(name, b.start(f"{name}-start"), *path, **options)


def on_signal(*path, interrupting=False, **options):
    """Return the path of an event subprocess that the signal `news` starts."""
    return [b.event_subprocess("events", b.start("news", b.signal("news"), interrupting), *path, **options)]


def undo(activity, handler=None, **options):
    """Return the paths that give an activity a compensation handler."""
    handler = handler or b.service_task(f"undo-{activity}", undoes=True, **options)
    return [handler], [b.boundary(f"to-{handler.id}", activity, b.compensation(), undo=handler.id)]


def keys_of(scenario, element_id):
    """Return the keys of an element's active instances. A multi-instance body comes before its items."""
    return sorted(key for key, it in scenario.engine.state.instances.items() if it.element.id == element_id)


def set_local(scenario, key, **variables):
    scenario.do(scenario.engine.set_variables, key, json.dumps(variables).encode(), is_local=True)


def modify(scenario, key, *activations, terminations=(), moves=()):
    scenario.do(scenario.engine.modify_instance, key, Modification(activations, terminations, moves))
