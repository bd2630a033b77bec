"""Random commands for running instances."""

from contextlib import nullcontext, suppress

import pytest
from flowplane_engine.core.commands.modification import Activation, Modification
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    Incident,
    Job,
    MessageSubscription,
    SignalSubscription,
)
from flowplane_engine.languages.bpmn.graph import Behavior
from flowplane_engine.languages.bpmn.job_kinds import JobKind, ListenerEvent
from tests.core.random_models import CALLED


def disturb(scenario, random, wait):
    """Apply a random action to a wait. Return whether a join may now wait for a token that was removed."""
    engine = scenario.engine
    match random.choice(
        ["time", "node", "migrate", "end", "repeat", "variables", "improvise", "nonsense", "pause", *["event"] * 5]
    ):
        case "time":
            scenario.wait(1)
        case "node":
            scenario.restore_from_snapshot()
        case "migrate":
            # The same process in another version: nothing may change for the instance.
            changed = engine.state.latest["process"].xml + b" "
            (deployed,) = scenario.do(engine.deploy, [("model.bpmn", changed)])
            scenario.do(engine.migrate_instance, scenario.root(wait.owner).key, deployed.model.key, {})
        case "variables":
            variables = b'{"own":2,"new":%d}' % random.randrange(2, 7)
            set_variables(scenario, wait.owner, variables, is_local=random.random() < 0.5)
        case "improvise" if subprocesses := find_ad_hoc_subprocesses(scenario):
            improvise(scenario, random, random.choice(subprocesses))
        case "pause":
            process_id = wait.owner.element.process.id
            scenario.do(engine.pause_process, process_id)
            set_variables(scenario, wait.owner, b'{"new":%d}' % random.randrange(2, 7))
            if wait.key in engine.state.waits and not isinstance(wait, Job):
                react(scenario, random, wait)
            scenario.wait(1)
            scenario.do(engine.pause_process, process_id, is_paused=False)
            scenario.wait(0.01)
        case "nonsense":
            expect_no_change(scenario, random, wait)
        case "end" if not wait.owner.is_process_instance:
            return modify(scenario, wait, [])
        case "repeat" if isinstance(wait, Job):
            return modify(scenario, wait, [Activation(wait.owner.element.id)])
        case _:
            react(scenario, random, wait)
    return False


def set_variables(scenario, instance, variables, **options):
    """A user task refuses them while its listeners run."""
    with suppress(CommandRejected) if instance.listening else nullcontext():
        scenario.do(scenario.engine.set_variables, instance.key, variables, **options)


def is_workable(job):
    return not job.is_blocked and bool(job.kind or not job.owner.listening)


def decide(random, job):
    """Return a result that the job allows."""
    if job.kind is JobKind.TASK_LISTENER:
        may_deny = job.listener_event not in (ListenerEvent.CREATING, ListenerEvent.CANCELING)
        return random.choice([JobResult(), JobResult(corrections={"priority": "7"}), JobResult(is_denied=may_deny)])
    elements = choose_elements(random, job.owner)
    return JobResult(elements=elements, is_fulfilled=not elements, cancels_remaining=random.random() < 0.3)


def choose_elements(random, subprocess):
    firsts = [it.id for it in subprocess.element.ad_hoc.elements.values() if not it.incoming]
    return [(it, b'{"new":4}') for it in random.choices(firsts, k=random.randrange(3))]


def improvise(scenario, random, subprocess):
    """Activate elements of an ad hoc subprocess; that is refused unless it is running."""
    elements = choose_elements(random, subprocess)
    with suppress(CommandRejected):
        activate = scenario.engine.activate_ad_hoc_elements
        scenario.do(activate, subprocess.key, elements, cancels_remaining=random.random() < 0.3)


def modify(scenario, wait, activations):
    """Take a token away, and perhaps put it back; that is refused within loops and called processes."""
    try:
        scenario.do(
            scenario.engine.modify_instance, scenario.root(wait.owner).key, Modification(activations, [wait.owner.key])
        )
    except CommandRejected:
        return False
    return True


def react(scenario, random, wait):
    """Complete or fail a wait."""
    engine = scenario.engine
    match wait:
        case Incident():
            scenario.do(engine.resolve_incident, wait.key)
        case MessageSubscription():
            scenario.publish(wait.name, wait.correlation_key, {"news": 1}, ttl=random.choice([0, 5]))
        case SignalSubscription():
            scenario.signal(wait.name, {"alarm": 1})
        case ConditionSubscription():
            set_variables(scenario, wait.owner, b'{"open":true,"new":7}', is_local=True)
        case Job() if is_workable(wait):
            scenario.take("work", 100)
            match random.randrange(6):
                case 0 if wait.is_active:
                    scenario.do(engine.fail_job, wait.key, random.randrange(2), random.choice([0, 1000]), "broken")
                case 1 if not wait.listener_event:
                    scenario.do(engine.throw_error, wait.key, random.choice(["E", "other"]))
                case 2 if wait.key in engine.state.user_tasks:
                    scenario.do(engine.change_user_task, wait.key, {random.choice(["assignee", "priority"]): "9"})
                case _ if wait.kind in (JobKind.TASK_LISTENER, JobKind.AD_HOC_SUB_PROCESS):
                    scenario.do(engine.complete_job, wait.key, b"{}", decide(random, wait))
                case _:
                    scenario.do(engine.complete_job, wait.key, b'{"done":true}')


def expect_no_change(scenario, random, wait):
    """Send a command that cannot be done."""
    engine = scenario.engine
    before = engine.snapshot()
    # An instance that is about to end has no token that another process could lack a place for.
    unsuitable_key = engine.state.latest["called"].key if scenario.root(wait.owner).child_count else wait.key
    command, *arguments = random.choice(
        [
            (engine.complete_job, wait.owner.key),
            (engine.cancel_instance, wait.key),
            (engine.resolve_incident, wait.owner.key),
            (engine.create_instance, "unknown"),
            (engine.deploy, [("good.bpmn", CALLED + b" "), ("bad.bpmn", b"<definitions/>")]),
            (
                engine.modify_instance,
                scenario.root(wait.owner).key,
                Modification([Activation("unknown")], [wait.owner.key]),
            ),
            (engine.migrate_instance, scenario.root(wait.owner).key, unsuitable_key, {}),
            (engine.activate_ad_hoc_elements, scenario.root(wait.owner).key, [("unknown", b"{}")]),
            (engine.evaluate_conditions, b"{}", wait.key),
            (engine.update_job_retries, wait.key, 0),
        ]
    )
    with pytest.raises(CommandRejected):
        scenario.do(command, *arguments)
    assert engine.snapshot() == before


def find_ad_hoc_subprocesses(scenario):
    return [it for it in scenario.engine.state.instances.values() if it.element.behavior is Behavior.AD_HOC]
