"""Random processes and commands: whatever happens, nothing is lost, doubled or stuck. A failure names its seed."""

import os
from random import Random

import pytest
from tests.core.completion import run_to_completion
from tests.core.disturbances import disturb
from tests.core.random_models import ALL_RULES, BASIC_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario
from tests.seeds import seeds

SEEDS = seeds(int(os.environ.get("RANDOM_MODELS", "100")))


def start_scenario(model):
    scenario = Scenario(CALLED, model, checks_each_command=False)
    scenario.start(VARIABLES)
    return scenario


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
        while jobs := [it for it in scenario.all_jobs() if it.listener_event.name.startswith("CANCEL")]:
            for incident in scenario.incidents():
                scenario.do(scenario.engine.resolve_incident, incident.key)
            scenario.do(scenario.engine.complete_job, jobs[0].key)
    else:
        run_to_completion(scenario)
    assert not scenario.active()
    assert not scenario.engine.state.waits
    scenario.check()


@pytest.mark.parametrize("seed", SEEDS)
def test_an_instance_can_be_disturbed_between_any_two_steps(seed, monkeypatch):
    monkeypatch.setattr("flowplane_engine.core.execution.execution.MAX_STEPS", 1 + seed % 3)
    random = Random(seed)
    scenario = start_scenario(RandomModel(random, ALL_RULES).draw(random.randint(1, 2)))
    for _ in range(40):
        if waits := list(scenario.engine.state.waits.values()):
            disturb(scenario, random, random.choice(waits))
            scenario.wait(0.01)
            scenario.check_reasons()
    scenario.check()
