"""Which empty values of a list's filters mean "no filter". Camunda 7 decides that for each filter by itself."""

from __future__ import annotations

from typing import Final

# The ends of the names of the filters that are ignored if their list in a body is empty.
_OPTIONAL_LISTS: Final = ("In", "variables", "Variables", "Values")
# The same for an empty text, also in a query. These take a date, or choose the page.
_OPTIONAL_TEXTS: Final = ("after", "before", "date", "createdon", "notexistent", "firstresult", "maxresults")
# By the list's path, the further lists that are ignored if they are empty.
_OPTIONAL_IN_QUERIES: Final = {
    "/decision-definition": ("decisionDefinitionIdIn", "keysIn"),
    "/external-task": ("activityIdIn", "processInstanceIdIn"),
    "/history/process-instance": (
        *("activeActivityIdIn", "executedActivityIdIn"),
        *("processDefinitionKeyIn", "processInstanceBusinessKeyIn"),
    ),
    "/process-definition": ("processDefinitionIdIn", "keysIn"),
    "/process-instance": ("activityIdIn", "processDefinitionKeyIn"),
}
_OPTIONAL_IN_BODIES: Final = {"/job": ("jobIds", "processInstanceIds")}


def is_ignored_member(path: str, name: str, given: object) -> bool:
    """Return whether a filter in a body is unset. An empty list of groups is not, nor are most lists of ids."""
    if given == []:
        return name.endswith(_OPTIONAL_LISTS) or name in _OPTIONAL_IN_BODIES.get(path, ())
    return given is None or (given == "" and name.lower().endswith(_OPTIONAL_TEXTS))


def is_ignored_parameter(path: str, name: str, texts: list[str]) -> bool:
    """Return whether a parameter of a query is unset."""
    return texts == [""] and (name.lower().endswith(_OPTIONAL_TEXTS) or name in _OPTIONAL_IN_QUERIES.get(path, ()))
