"""Random processes and commands: whatever happens, nothing is lost, doubled or stuck. A failure names its seed."""

import os
from contextlib import suppress
from random import Random

import pytest
from flowplane_engine.bpmn.graph import Behavior
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.instances import (
    ConditionSubscription,
    Incident,
    Job,
    MessageSubscription,
    SignalSubscription,
)
from flowplane_engine.core.modification import Activation, Modification
from tests.core.random_models import ALL_RULES, BASIC_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario

SEEDS = range(int(os.environ.get("RANDOM_MODELS", "100")))


def start_scenario(model):
    scenario = Scenario(CALLED, model, checks_each_command=False)
    scenario.start(VARIABLES)
    return scenario


def run_to_completion(scenario):
    """Do what workers, senders, operators and time would do; return the number of jobs."""
    jobs = 0
    for _ in range(300):
        if not scenario.active():
            return jobs
        for idle in find_ad_hoc_subprocesses(scenario):
            if not idle.child_count and idle.element.ad_hoc.completion_condition:
                scenario.do(scenario.engine.set_variables, idle.key, b'{"open":true}', is_local=True)
                with suppress(CommandRejected):
                    scenario.do(scenario.engine.activate_ad_hoc_elements, idle.key, [], cancels_remaining=True)
        scenario.wait(5)
        for wait in list(scenario.engine.state.waits.values()):
            if wait.key not in scenario.engine.state.waits:
                continue
            match wait:
                case Incident():
                    scenario.do(scenario.engine.resolve_incident, wait.key)
                case Job() if not wait.is_blocked:
                    scenario.do(scenario.engine.complete_job, wait.key)
                    jobs += 1
                case MessageSubscription(name="news"):
                    scenario.publish("news", "k-1")
                case SignalSubscription(name="alarm"):
                    scenario.signal("alarm")
                case ConditionSubscription() if wait.element is wait.owner.element:
                    scenario.do(scenario.engine.set_variables, wait.owner.key, b'{"open":true}', is_local=True)
    raise AssertionError(f"these do not end: {scenario.active()}")


def find_ad_hoc_subprocesses(scenario):
    return [it for it in scenario.engine.state.instances.values() if it.element.behavior is Behavior.AD_HOC]


@pytest.mark.parametrize("seed", SEEDS)
def test_an_undisturbed_instance_makes_just_the_jobs_of_its_model(seed):
    random = Random(seed)
    model = RandomModel(random, BASIC_RULES)
    scenario = start_scenario(model.draw(random.randint(1, 3)))
    assert run_to_completion(scenario) == model.jobs
    assert list(scenario.results.values())[-1] is not None
    scenario.check()


@pytest.mark.parametrize("seed", SEEDS)
def test_a_disturbed_instance_still_ends(seed):
    random = Random(seed)
    scenario = start_scenario(RandomModel(random, ALL_RULES).draw(random.randint(1, 3)))
    may_wait_forever = False
    for _ in range(random.randrange(30)):
        waits = list(scenario.engine.state.waits.values())
        if not waits:
            break
        may_wait_forever |= disturb(scenario, random, random.choice(waits))
        scenario.check_reasons()
    scenario.check()
    if may_wait_forever or random.random() < 0.2:
        for instance in list(scenario.engine.state.instances.values()):
            if instance.parent is None and instance.key not in scenario.engine.state.processes:
                scenario.do(scenario.engine.cancel_instance, instance.key)
    else:
        run_to_completion(scenario)
    assert not scenario.active()
    assert not scenario.engine.state.waits
    scenario.check()


@pytest.mark.parametrize("seed", SEEDS)
def test_an_instance_can_be_disturbed_between_any_two_steps(seed, monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.execution.MAX_STEPS", 1 + seed % 3)
    random = Random(seed)
    scenario = start_scenario(RandomModel(random, ALL_RULES).draw(random.randint(1, 2)))
    for _ in range(40):
        if waits := list(scenario.engine.state.waits.values()):
            disturb(scenario, random, random.choice(waits))
            scenario.wait(0.01)
            scenario.check_reasons()
    scenario.check()


def disturb(scenario, random, wait):
    """Apply a random action to a wait. Return whether a join may now wait for a token that was removed."""
    engine = scenario.engine
    match random.choice(
        ["time", "node", "migrate", "end", "repeat", "variables", "improvise", "nonsense", *["event"] * 5]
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
            scenario.do(engine.set_variables, wait.owner.key, variables, is_local=random.random() < 0.5)
        case "improvise" if subprocesses := find_ad_hoc_subprocesses(scenario):
            improvise(scenario, random, random.choice(subprocesses))
        case "nonsense":
            expect_no_change(scenario, random, wait)
        case "end" if not wait.owner.is_process_instance:
            return modify(scenario, wait, [])
        case "repeat" if isinstance(wait, Job):
            return modify(scenario, wait, [Activation(wait.owner.element.id)])
        case _:
            react(scenario, random, wait)
    return False


def improvise(scenario, random, subprocess):
    """Activate elements of an ad hoc subprocess; that is refused unless it is running."""
    firsts = [it.id for it in subprocess.element.ad_hoc.elements.values() if not it.incoming]
    elements = [(it, b'{"new":4}') for it in random.choices(firsts, k=random.randrange(3))]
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
            scenario.do(engine.set_variables, wait.owner.key, b'{"open":true,"new":7}', is_local=True)
        case Job(is_blocked=False):
            scenario.take("work", 100)
            match random.randrange(6):
                case 0 if wait.is_active:
                    scenario.do(engine.fail_job, wait.key, random.randrange(2), random.choice([0, 1000]), "broken")
                case 1:
                    scenario.do(engine.throw_error, wait.key, random.choice(["E", "other"]))
                case _:
                    scenario.do(engine.complete_job, wait.key, b'{"done":true}')


def expect_no_change(scenario, random, wait):
    """Send a command that cannot be done."""
    engine = scenario.engine
    before = engine.snapshot()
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
            (engine.migrate_instance, scenario.root(wait.owner).key, engine.state.latest["called"].key, {}),
            (engine.activate_ad_hoc_elements, scenario.root(wait.owner).key, [("unknown", b"{}")]),
            (engine.evaluate_conditions, b"{}", wait.key),
            (engine.update_job_retries, wait.key, 0),
        ]
    )
    with pytest.raises(CommandRejected):
        scenario.do(command, *arguments)
    assert engine.snapshot() == before
