"""A job limit is reached when all cells together have used it up."""

from types import SimpleNamespace

from flowplane_engine.core.limits.cell_facts import CellFacts
from flowplane_engine.core.records.requests import JobAmount
from flowplane_engine.node.view_host.reached_limits import ReachedLimits
from tests.core.partitions import Partitions
from tests.languages.bpmn.build import process, service_task, start


def make_node(state, facts):
    return SimpleNamespace(
        cells=SimpleNamespace(share=facts.__setitem__, reports={}),
        clock=SimpleNamespace(read_ms=lambda: state.now),
        first_replica=SimpleNamespace(state=state, partition=SimpleNamespace(cells=CellFacts())),
        layout=SimpleNamespace(cells=2),
        list_states=lambda: [state],
    )


def test_each_other_cell_counts_once_however_many_of_its_nodes_report():
    engines = Partitions(process(start(), service_task("pay")), partitions=2)
    for partition in (1, 2, 2):
        engines.start(partition)
        engines.do(partition, "activate_jobs", "pay", 1, 3_600_000)
    facts = {}
    own = make_node(engines.leaders[1].state, {})
    limits = ReachedLimits(own)
    ReachedLimits(make_node(engines.leaders[2].state, facts))
    reached = []
    for limit in (4, 3):
        engines.do(1, "set_job_limit", "pay", JobAmount(limit, 0))
        engines.settle()
        report = SimpleNamespace(cell=2, leads={2}, facts={name: read() for name, read in facts.items()})
        own.cells.reports = dict.fromkeys((3, 4, 5), report)
        reached.append(limits.list_types(engines.now))
    assert reached == [(), ("pay",)]
