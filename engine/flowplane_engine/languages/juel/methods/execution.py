"""The methods of `execution`, of a task listener's `task`, and of an error definition's `externalTask`."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from flowplane_engine.languages.feel import EvaluationError
from flowplane_engine.languages.juel.coercion import refuse_conversion, to_text
from flowplane_engine.languages.juel.host import MISSING, Run
from flowplane_engine.languages.juel.methods.table import define
from flowplane_engine.languages.juel.stored import load, store
from flowplane_engine.languages.juel.values import Date, Owner

# A change costs the engine an event, which is far more work than an operator.
_STEPS_PER_CHANGE: Final = 1000


def _get_variable(run: Run, _: Owner, name: str, *, is_local: bool = False) -> Any:
    value = run.read(name, is_local=is_local)
    return None if value is MISSING else value


def _has_variable(run: Run, _: Owner, name: str, *, is_local: bool = False) -> bool:
    return run.find(name, is_local=is_local) is not None


def _set_variable(run: Run, _: Owner, name: str, value: Any, *, is_local: bool = False) -> None:
    if not name:
        raise EvaluationError("a variable needs a name")
    run.context.spend(_STEPS_PER_CHANGE, len(name))
    run.host.set_variable(name, store(value, run.context), is_local=is_local)
    run.forget(name)


def _remove_variable(run: Run, _: Owner, name: str, *, is_local: bool = False) -> None:
    run.context.spend(_STEPS_PER_CHANGE)
    run.host.remove_variable(name, is_local=is_local)
    run.forget(name)


def _get_property(name: str, run: Run, owner: Owner) -> Any:
    return load(run.host.get_property(owner.name, name))


def _set_property(name: str, run: Run, _: Owner, value: Any) -> None:
    run.context.spend(_STEPS_PER_CHANGE)
    run.host.set_task_property(name, store(value, run.context))


def _set_assignee(run: Run, task: Owner, assignee: Any) -> None:
    if assignee is not None:
        assignee = to_text(assignee, run.context)
    _set_property("assignee", run, task, assignee)


def _set_date(name: str, run: Run, task: Owner, date: Any) -> None:
    if date is not None and not isinstance(date, Date):
        raise refuse_conversion(date, "Date")
    _set_property(name, run, task, date)


def _define_properties(owners: str, names: str) -> None:
    define(owners, {f"get{name[0].upper()}{name[1:]}()": partial(_get_property, name) for name in names.split()})


_define_properties("execution task", "id processInstanceId processDefinitionId eventName tenantId")
_define_properties("execution", "processBusinessKey businessKey activityInstanceId")
_define_properties("execution", "currentActivityId currentActivityName currentTransitionId")
_define_properties("task", "name assignee taskDefinitionKey executionId priority dueDate followUpDate createTime")
_define_properties("externalTask", "id processInstanceId processDefinitionId tenantId executionId activityInstanceId")
_define_properties("externalTask", "errorMessage errorDetails retries workerId topicName priority activityId")
define("task", {"getExecution()": lambda run, _: Owner("execution")})
define(
    "execution task",
    {
        "getVariable(String)": _get_variable,
        "getVariableLocal(String)": partial(_get_variable, is_local=True),
        "hasVariable(String)": _has_variable,
        "hasVariableLocal(String)": partial(_has_variable, is_local=True),
    },
)
define(
    "execution task",
    {
        "setVariable(String, Object)": _set_variable,
        "setVariableLocal(String, Object)": partial(_set_variable, is_local=True),
        "removeVariable(String)": _remove_variable,
        "removeVariableLocal(String)": partial(_remove_variable, is_local=True),
    },
    writes=True,
)
define(
    "task",
    {
        "setAssignee(Object)": _set_assignee,
        "setPriority(int)": partial(_set_property, "priority"),
        "setDueDate(Object)": partial(_set_date, "dueDate"),
        "setFollowUpDate(Object)": partial(_set_date, "followUpDate"),
        "addCandidateUser(String)": partial(_set_property, "candidateUser"),
        "addCandidateGroup(String)": partial(_set_property, "candidateGroup"),
    },
    writes=True,
)
