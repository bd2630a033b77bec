"""Brings the instances of a random model to their end."""

from contextlib import suppress

from flowplane_engine.core.engine import CommandRejected
from flowplane_engine.core.flow.job_results import JobResult
from flowplane_engine.core.tables.instances import (
    ConditionSubscription,
    Incident,
    Job,
    MessageSubscription,
    SignalSubscription,
)
from tests.core.disturbances import find_ad_hoc_subprocesses, is_workable


def run_to_completion(scenario):
    """Do what workers, senders, operators and time would do; return the number of jobs."""
    jobs = 0
    for _ in range(3000):
        if not scenario.active() and not scenario.all_jobs():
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
                case Job() if is_workable(wait):
                    scenario.do(scenario.engine.complete_job, wait.key, b"{}", JobResult(is_fulfilled=True))
                    jobs += 1
                case MessageSubscription(name="news"):
                    scenario.publish("news", "k-1")
                case SignalSubscription(name="alarm"):
                    scenario.signal("alarm")
                case ConditionSubscription() if wait.element is wait.owner.element:
                    scenario.do(scenario.engine.set_variables, wait.owner.key, b'{"open":true}', is_local=True)
    raise AssertionError(f"these do not end: {scenario.active()}")
