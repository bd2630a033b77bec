"""Small models and commands that the rules of BPMN elements share."""

import json

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.languages.bpmn.reader import find_warnings
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

WORK = b.service_task("work")
NEXT = b.service_task("next")


def begin(*path, variables=None, files=(), **options):
    """Start a process that has this path after its start event. Return the scenario and the instance's key."""
    scenario = Scenario(*files, b.process(b.start(), *path, **options))
    return scenario, scenario.start(variables)


def scope(*path, element_id="scope", **options):
    """Return an embedded subprocess that has this path after its start event."""
    return b.subprocess(element_id, b.start(f"{element_id}-start"), *path, **options)


def called(*path):
    """Return a file with the process `child`, which has this path after its start event."""
    return b.process(b.start(), *path, process_id="child")


def attach(activity, event, job="react", **options):
    """Return a path from a boundary event to a job."""
    return [b.boundary(f"{job}-event", activity, event, **options), b.service_task(job)]


def handle(event, job="handle", interrupting=True, **options):
    """Return a path with an event subprocess that contains a job."""
    start = b.start(f"{job}-event", event, interrupting)
    return [b.event_subprocess(f"{job}-scope", start, b.service_task(job), **options)]


def started_by(event, job="work", process_id="process"):
    """Return a file with a process that an event starts."""
    return b.process(b.start("start", event), b.service_task(job), process_id=process_id)


def assert_refused(*path, reason):
    """Check that the deployment of a process is refused, with a message that matches `reason`."""
    with pytest.raises(CommandRejected, match=reason):
        Scenario(b.process(*path))


def assert_warned(scenario, text, code="NOT_PORTABLE"):
    """Check that the deployed process has exactly one warning, which contains this text."""
    (warning,) = find_warnings(scenario.engine.state.latest["process"].xml, "process")
    assert warning.code == code
    assert text in warning.message


def throw_error(scenario, code, job_type="work", **variables):
    """Throw an error as a worker does, and return the job."""
    (job,) = scenario.take(job_type)
    scenario.do(scenario.engine.throw_error, job.key, code, variables=json.dumps(variables).encode())
    return job


def fail(scenario, job_type, retries, **options):
    """Fail a job as a worker does, and return it."""
    (job,) = scenario.take(job_type)
    scenario.do(scenario.engine.fail_job, job.key, retries, **options)
    return job


def find_key(scenario, element_id):
    """Return the key of an element's only active instance."""
    (key,) = (key for key, instance in scenario.engine.state.instances.items() if instance.element.id == element_id)
    return key


def set_local(scenario, key, **variables):
    scenario.do(scenario.engine.set_variables, key, json.dumps(variables).encode(), is_local=True)


def list_blocked(scenario):
    """Return the ids of the elements that have an incident."""
    return [incident.owner.element.id for incident in scenario.incidents()]
