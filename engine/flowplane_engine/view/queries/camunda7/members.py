"""The kinds of values, and the members that say where something is. Arguments are columns."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Final

from flowplane_engine.protocol.camunda7.names import read_date, write_date
from flowplane_engine.protocol.searches.operators import read_business_id
from flowplane_engine.view.history.suspensions import is_suspended
from flowplane_engine.view.queries.camunda7.filters import among, equal
from flowplane_engine.view.queries.camunda7.ids import ID as ID
from flowplane_engine.view.queries.searches.operators import TIME, FieldFilter, Related, ValueKind
from flowplane_engine.view.queries.searches.places import in_instance, of_step
from flowplane_engine.view.queries.searches.resource import ResultMember, column, flag, lookup
from flowplane_engine.view.queries.searches.variables import in_variables

if TYPE_CHECKING:
    from collections.abc import Mapping

MOMENT: Final = ValueKind(lambda given: TIME.read(read_date(given)), lambda time: write_date(TIME.write(time)))
DATE: Final = ValueKind(read_date, write_date)
DEFINITION_ID: Final = "d.process_id || ':' || d.version || ':' || d.key"
# The history lists a called instance under its caller's id too, but in Camunda 7 it inherits no business key.
_BUSINESS_KEYS: Final = """business_ids b CROSS JOIN instances bi ON bi.key = b.instance AND (
    bi.caller IS NULL OR bi.key IN passed_business_ids
    OR bi.definition NOT IN camunda7_models)"""


def shown_as(member: ResultMember, sql: str) -> ResultMember:
    """Return a member that is found and sorted by its key, but shown as a longer id."""
    return replace(member, sql=sql, order=member.sql)


def business_key_of(instance: str) -> ResultMember:
    """Return an instance's business key."""
    return lookup("b.id", ValueKind(read_business_id, str), _BUSINESS_KEYS, "b.instance", instance)


def suspension_of(instance: str) -> ResultMember:
    """Return whether a running instance is suspended."""
    return flag(is_suspended(instance))


def activity_instance_of(element: str) -> str:
    """Return the SQL for an activity instance's id, which begins with its activity unless it is a process instance."""
    return f"""(SELECT iif(a.key = a.instance, '', s.element_id || ':') || a.key
        FROM elements a CROSS JOIN steps s ON s.id = a.step WHERE a.key = {element})"""


def root_of(instance: str) -> ResultMember:
    """Return the top-level instance around an instance."""
    return in_instance(instance, ID)["rootProcessInstanceKey"]


def in_process_variables(instance: str) -> Related:
    """Return the variables of the process instance itself."""
    return in_variables(instance, instance)


def locate(step: str, instance: str, element: str) -> dict[str, ResultMember]:
    """Return the definition, the instance, the execution and the activity. An execution is an element instance."""
    return {
        "processDefinitionId": shown_as(of_step("s.definition", step, ID), of_step(DEFINITION_ID, step).sql),
        "processDefinitionKey": of_step("s.process_id", step),
        "processInstanceId": column(instance, ID),
        "executionId": column(element, ID),
        "activityId": of_step("sd.element_id", step),
    }


def pick(members: Mapping[str, ResultMember], *names: str) -> dict[str, ResultMember]:
    """Return some of the members. Generated clients refuse an item with a member that they do not know."""
    return {name: members[name] for name in names}


def filter_by(members: Mapping[str, ResultMember]) -> dict[str, FieldFilter]:
    """Return each member's filters for one value and for a list."""
    filters = {}
    for name, member in members.items():
        filters[name] = equal(member)
        filters[f"{name}In"] = among(member)
    return filters


def sort_by(*names: str, **renamed: str) -> dict[str, str]:
    """Return the orders of a list: the members with these names, and those that `sortBy` calls otherwise."""
    return {name: name for name in names} | renamed
