"""An erased instance that older data has brought back gives no job to a worker, and holds up no other instance."""

import pytest
from flowplane_engine.core.commands.erased_trees import mark_erased
from flowplane_engine.core.engine import Engine
from flowplane_engine.core.state.listings import list_user_tasks
from tests.core.paging import Stores, page_out
from tests.core.scenario import Scenario
from tests.languages.bpmn import build as b

WORK = b.process(b.start(), b.service_task("work"))


def begin(file=WORK):
    scenario = Scenario(file, checks_each_command=False)
    erased, kept = scenario.start(), scenario.start()
    mark_erased(scenario.engine.state, lambda key: key == erased)
    return Engine.restore(scenario.engine.snapshot()), erased, kept


def take_jobs(engine):
    return [job.owner.root.key for job in engine.activate_jobs("work", 10, 1000)]


def test_its_job_waits_until_a_person_resolves_the_incident():
    engine, erased, kept = begin()
    assert take_jobs(engine) == [kept]
    (incident,) = engine.state.instances[erased].waits

    engine.resolve_incident(incident.key)

    assert take_jobs(engine) == [erased]


def test_a_search_of_the_partition_lacks_its_task():
    engine, _, kept = begin(b.process(b.start(), b.user_task("check", native=True)))

    assert [task.owner.root.key for task in list_user_tasks(engine.state)] == [kept]


def test_a_tree_on_disk_is_marked_too(tmp_path):
    engine, erased, kept = begin()
    with Stores(tmp_path) as stores:
        page_out(stores.attach(engine).state)

        mark_erased(engine.state, lambda key: key == kept)

        assert take_jobs(engine) == []
        assert engine.state.stopped == {erased, kept}


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_purge_forgets_only_the_trees_that_are_gone(is_cancelled):
    engine, erased, _ = begin()
    if is_cancelled:
        engine.cancel_instance(erased)

    engine.purge_log(b"")

    assert (erased in engine.state.erased_roots) is not is_cancelled
