"""Members, and what they do with tasks."""

from flowplane_engine.core.commands.task_work import TaskAction, TaskWork
from flowplane_engine.core.tasks.task_access import TaskCaller, name_digest

ASSIGNMENT = {"assignee": "=owner", "candidateGroups": "=groups", "candidateUsers": "=users"}


def member(address, *groups, manages_all=False):
    digests = {name_digest("user", address), *(name_digest("group", it) for it in groups)}
    return TaskCaller(address, frozenset(digests), manages_all)


ADA, BEN, CY = member("ada@x.test", "sales", "Büro"), member("ben@x.test", "sales"), member("cy@x.test")
BOSS, CREDENTIAL = member("boss@x.test", manages_all=True), TaskCaller(manages_all=True)


def open_task(scenario, **variables):
    scenario.start(variables)
    return max(scenario.engine.state.waits)


def work(scenario, key, caller, action, expected=None, **changes):
    command = TaskWork(caller, TaskAction(action), changes, expected_assignee=expected)
    scenario.do(scenario.engine.work_on_task, key, command)


def scopes_of(caller):
    return caller.digests | {"tasks:work", f"address:{caller.address}", "tasks:manage" * caller.manages_all}


def listed(scenario, caller, name, **parameters):
    return scenario.keys("tasks", scopes=scopes_of(caller), list=name, **parameters)
