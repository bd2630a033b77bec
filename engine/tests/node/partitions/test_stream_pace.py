"""A stream gets new jobs first only while it keeps up."""

from types import SimpleNamespace

import pytest
from flowplane_engine.node.partitions import stream_pace
from tests.core.paging import Stores, page_out
from tests.core.scenario import Scenario
from tests.node.process import ONE_TASK


@pytest.mark.parametrize("is_paged", [False, True])
def test_a_stream_that_holds_its_jobs_gets_only_old_ones_until_it_answers(monkeypatch, tmp_path, is_paged):
    scenario = Scenario(ONE_TASK, checks_each_command=False)
    state = scenario.engine.state
    monkeypatch.setattr(stream_pace, "time", SimpleNamespace(monotonic=lambda: state.now / 1000))
    pace = stream_pace.StreamPace(lambda _: state)
    for _ in range(10):
        scenario.start()
    jobs = scenario.take("pay", pace.limit(32, 0))
    pace.unfinished.update((job.key, job.deadline) for job in jobs)
    with Stores(tmp_path) as stores:
        if is_paged:
            page_out(stores.attach(scenario.engine).state)
        scenario.wait(1)

        assert (len(jobs), pace.limit(32, 0), pace.limit(32, 1)) == (4, 0, 32)

        for job in jobs:
            scenario.do(scenario.engine.complete_job, job.key)
        scenario.wait(1)
        assert pace.limit(32, 0) == 8
