"""A BPMN file is refused, or else it can be drawn, run and read again from the log."""

from contextlib import suppress
from pathlib import Path
from random import Random

from flowplane_engine.core.engine import CommandRejected, Engine
from flowplane_engine.core.tables.instances import Job
from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.previews.drawing import draw
from tests.core.camunda7.walks import WALKS
from tests.core.random_models import ALL_RULES, RandomModel
from tests.core.scenario import NOON
from tests.fuzzing.expressions import JUEL, VARIABLES
from tests.fuzzing.targets.cron import TIMERS
from tests.languages.bpmn import build
from tests.languages.values import FORMULAS

WORDS = [*(f"={it}" for it in FORMULAS), *JUEL, *TIMERS]
CHECKOUT = Path(__file__).parents[4]
ROUNDS = 3
# A model may loop forever, and the rest of such a run would show nothing new.
MAX_EVENTS = 500


def list_seeds():
    generated = [RandomModel(Random(seed), ALL_RULES).draw(1) for seed in range(60)]
    walked = [file for walk in WALKS.values() for file in walk.files if b"<process" in file]
    drawn = [path.read_bytes() for path in sorted(CHECKOUT.glob("console/sample_files/*.bpmn"))]
    task = build.user_task(
        "review",
        native=True,
        assignment={"assignee": "=digits", "candidateGroups": "a,b"},
        schedule={"dueDate": "=at"},
        form={"formId": "form"},
        priority="=x",
    )
    reminder = build.boundary("remind", "review", build.timer(cycle="R2/PT1H"), interrupting=False)
    timed = build.process(build.start(), task, [reminder], [build.start("daily", build.timer(cycle="0 0 9 * * *"))])
    return [file for file in (*generated, *walked, *drawn, timed) if len(file) < 5000]


def mutate(data, mutator):
    return mutator.change_xml(data, WORDS)


def read(data):
    engine = Engine()
    engine.set_time(NOON)
    choice = DialectChoice.CAMUNDA7 if b"xmlns:c=" in data else DialectChoice.IF_REFUSED
    try:
        engine.deploy([("model.bpmn", data)], choice=choice)
    except CommandRejected:
        return
    for process_id in engine.state.latest:
        draw(data, process_id)
        with suppress(CommandRejected):
            engine.create_instance(process_id, VARIABLES)
    for _ in range(ROUNDS):
        if len(engine.events) < MAX_EVENTS:
            _advance(engine)
    replayed = Engine()
    replayed.apply_all(engine.events)
    replayed.set_time(engine.state.now)
    assert replayed.snapshot() == engine.snapshot()


def _advance(engine):
    for job in [wait for wait in engine.state.waits.values() if isinstance(wait, Job)]:
        with suppress(CommandRejected):
            engine.complete_job(job.key)
    engine.set_time(engine.state.now + 3_600_000)
    engine.process_due()
