"""One condition, mapping, rule or timer of a generated model changes. Both versions really run, and are the oracle."""

import json
import os
import re
from collections import Counter
from contextlib import suppress
from random import Random

import pytest
from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.records import events as e
from flowplane_engine.core.tables.instances import ConditionSubscription, Incident, MessageSubscription
from flowplane_engine.languages.bpmn.job_kinds import JobKind
from tests.core.disturbances import is_workable
from tests.core.random_models import ALL_RULES, CALLED, VARIABLES, RandomModel
from tests.core.scenario import Scenario
from tests.languages.bpmn.build import exclusive, flow, service_task, when
from tests.languages.dmn.build import decision, decision_task, decisions, table
from tests.seeds import seeds
from tests.view.playing.scenario import PlayScenario

INSTANCES = 6
RISK = decisions(decision("risk", table(["level"], ["risk"], ["< 50", "10"], [">= 50", "90"])))
# What a change looks for, and what it may put there.
CHANGES = {
    "condition": (rb"level &gt; 50", [b"level &gt; 25", b"level &gt; 75", b"level.nothing &gt; 50"]),
    "mapping": (rb"=score", [b"=rating", b"=score + 20", b"=assert(score, score &lt; 60)"]),
    "rule": (rb"&lt; 50", [b"&lt; 30", b"&lt;= 60"]),
    "timer": (rb"PT2S", [b"PT1S", b"PT4S"]),
}


class DataModel(RandomModel):
    """Its choices depend on what workers and a decision say."""

    def scored(self, depth):
        job = service_task(self.name("score"), "work", outputs={"level": "=score"})
        return [job, *self.threshold(depth)]

    def decided(self, depth):
        return [decision_task(self.name("decide"), "risk", result="level"), *self.threshold(depth)]

    def threshold(self, depth):
        other = self.name("other")
        choice, merge = exclusive(self.name("choice"), default=other), exclusive(self.name("merge"))
        self.side_paths.append([choice.id, flow(other), *self.random.choice([[], self.simple()]), merge.id])
        return [choice, when("=level > 50"), *self.parts(depth), merge]


class World:
    """Workers and senders. A job's result depends on its instance, its element and the level that it sees."""

    def __init__(self, scenario, number):
        self.scenario = scenario
        self.number = number
        self.first_event = len(scenario.log)
        self.began_at = scenario.engine.state.now
        self.due_jobs = {}
        self.counts = Counter()
        self.key = scenario.start(VARIABLES | {"level": Random(number).randrange(100)})
        self.work()

    def work(self):
        scenario, state = self.scenario, self.scenario.engine.state
        next_event = self.began_at + 1700
        while self.key in state.instances and state.now < self.began_at + 300_000 and not scenario.incidents():
            self.note_jobs()
            due, key = min(((due, key) for key, (due, _) in self.due_jobs.items()), default=(next_event, 0))
            timer = scenario.engine.next_due() or next_event + 1
            state.now = max(min(due, next_event, timer), state.now)
            if timer <= state.now:
                scenario.wait(0)
            elif due <= state.now and key:
                self.finish(state.waits[key], self.due_jobs.pop(key)[1])
            else:
                self.send_event(Random(f"{self.number} {next_event - self.began_at}"))
                next_event += 1333
        self.has_ended = self.key not in state.instances
        self.incidents = {it.owner.element.id for it in state.waits.values() if isinstance(it, Incident)}
        self.events = scenario.log[self.first_event :]
        if not self.has_ended:
            scenario.do(scenario.engine.cancel_instance, self.key, skips_listeners=True)
        state.now = self.began_at + 400_000

    def note_jobs(self):
        state = self.scenario.engine.state
        self.due_jobs = {
            key: it for key, it in self.due_jobs.items() if key in state.waits and is_workable(state.waits[key])
        }
        for job in self.scenario.all_jobs():
            if job.key not in self.due_jobs and is_workable(job):
                name = f"{self.number} {job.owner.element.id} {job.listener_event.name}"
                self.counts[name] += 1
                name += f" {self.counts[name]}"
                level = self.scenario.job_variables(job).get("level")
                self.due_jobs[job.key] = state.now + Random(name).randrange(20, 3000), Random(f"{name} {level}")

    def finish(self, job, random):
        scenario, engine = self.scenario, self.scenario.engine
        result = {"score": random.randrange(100), "rating": random.randrange(100)}
        if job.kind is JobKind.AD_HOC_SUB_PROCESS:
            firsts = [it.id for it in job.owner.element.ad_hoc.elements.values() if not it.incoming]
            elements = [(it, b"{}") for it in random.choices(firsts, k=random.choice([0, 0, 1]))]
            scenario.do(engine.complete_job, job.key, b"{}", JobResult(elements=elements, is_fulfilled=not elements))
        elif job.kind:
            scenario.do(engine.complete_job, job.key)
        elif job.owner.element.id.startswith("guarded") and job.type == "work" and random.random() < 0.2:
            scenario.do(engine.throw_error, job.key, "E", "", b'{"fault":1}')
        elif job.owner.element.id.startswith("score"):
            scenario.do(engine.complete_job, job.key, json.dumps(result).encode())
        else:
            scenario.do(engine.complete_job, job.key, random.choice([b"{}", b'{"receipt":1}']))

    def send_event(self, random):
        scenario = self.scenario
        waits = list(scenario.engine.state.waits.values())
        match random.randrange(8):
            case 0 | 1 | 2:
                scenario.publish("news", "k-1", {"news": 2})
            case 3 | 4:
                scenario.signal("alarm", {"alarm": 1})
            case 5 if any(isinstance(it, MessageSubscription) and it.name == "surprise" for it in waits):
                scenario.publish("surprise", "k-1", {"gift": 1})
            case 6 if any(isinstance(it, ConditionSubscription) for it in waits):
                with suppress(CommandRejected):
                    scenario.set(self.key, open=True, new=random.randrange(7))

    def list_path(self):
        """Return how often each element was entered by each flow, within each nesting of scopes."""
        processes = self.scenario.engine.state.processes
        places, path = {}, Counter()
        for event in self.events:
            if isinstance(event, e.InstanceStarted):
                places[event.key] = processes[event.process_key], places.get(event.parent_key, (None, ()))[1]
            elif isinstance(event, e.ElementEntered):
                process, around = places[event.parent_key]
                element = process.elements[event.element]
                way = (*around, element.id, -1 if element.behavior.name == "JOIN" else event.position)
                path[way] += 1
                places[event.key] = process, (*way, path[way])
        return path

    def list_values(self):
        return [it.variables for it in self.events if isinstance(it, e.VariablesSet)]

    def list_times(self):
        return [it.due - self.began_at for it in self.events if isinstance(it, e.TimerStarted)]


def change(random, files):
    """Return the files with one change."""
    sites = [
        (index, found, replacements)
        for pattern, replacements in random.sample(list(CHANGES.values()), len(CHANGES))
        for index, file in enumerate(files)
        for found in random.sample(list(re.finditer(pattern, file)), len(re.findall(pattern, file)))
    ]
    index, found, replacements = sites[0]
    changed = files[index][: found.start()] + random.choice(replacements) + files[index][found.end() :]
    return [changed if number == index else file for number, file in enumerate(files)]


def compare(seed):
    """Fail at a wrong prediction. Return the verdicts, each with whether the change has touched its instance."""
    random = Random(seed)
    model = DataModel(random, (*ALL_RULES, *["scored", "decided"] * 4))
    files = [RISK, CALLED, model.draw(random.randint(1, 2))]
    changed = change(random, files)
    recorded = PlayScenario(*files)
    other = Scenario(*changed, checks_each_command=False)
    pairs = [(World(recorded, number), World(other, number)) for number in range(INSTANCES)]
    # The process is among the files in any case, because no instance may have reached a changed decision.
    predictions = recorded.predict(*changed[:2], changed[2] + b" ")
    verdicts = []
    for before, after in pairs:
        prediction = predictions[before.key]
        is_same = before.list_path() == after.list_path()
        new_incidents = after.incidents - before.incidents
        match prediction.verdict:
            case "same_path":
                assert (is_same, new_incidents, after.has_ended) == (True, set(), before.has_ended), before.number
            case "other_path":
                assert not is_same, (before.number, prediction)
            case "new_incident":
                assert prediction.element_id in new_incidents, (before.number, prediction)
        has_same_data = (before.list_values(), before.list_times()) == (after.list_values(), after.list_times())
        verdicts.append((prediction, not (is_same and has_same_data) or bool(new_incidents)))
    return verdicts


@pytest.mark.parametrize("seed", seeds(int(os.environ.get("RANDOM_MODELS", "120"))))
def test_no_prediction_is_wrong_and_nearly_all_untouched_instances_get_a_verdict(seed):
    verdicts = [it for number in range(5) for it in compare(5 * seed + number)]
    untouched = [prediction for prediction, is_touched in verdicts if not is_touched]
    assert sum(it.verdict == "cannot_tell" for it in untouched) <= 0.05 * len(verdicts), untouched
