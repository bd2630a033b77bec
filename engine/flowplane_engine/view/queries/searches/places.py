"""The members that say where something is: in which model, and in which instance. Arguments are columns."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.searches.operators import list_tag_conditions, read_business_id
from flowplane_engine.view.queries.searches.operators import KEY, TEXT, ValueKind, all_of, compare
from flowplane_engine.view.queries.searches.resource import TENANT, ResultMember, column, lookup

if TYPE_CHECKING:
    from flowplane_engine.view.queries.searches.operators import Bindings

_DEFINITIONS: Final = "definitions d JOIN definition_details dd ON dd.key = d.key"
_STEPS: Final = f"steps s JOIN step_details sd ON sd.id = s.id JOIN {_DEFINITIONS} AND d.key = s.definition"


def of_definition(sql: str, definition: str, kind: ValueKind = TEXT) -> ResultMember:
    """Return a member from `definitions d` or `definition_details dd`."""
    return lookup(sql, kind, _DEFINITIONS, "d.key", definition, share=0.01)


def of_step(sql: str, step: str, kind: ValueKind = TEXT) -> ResultMember:
    """Return a member from `steps s`, `step_details sd`, or their definition."""
    return lookup(sql, kind, _STEPS, "s.id", step, share=0.01)


def in_model(step: str) -> dict[str, ResultMember]:
    """Return the element and its process."""
    return {
        "elementId": of_step("sd.element_id", step),
        "processDefinitionId": of_step("s.process_id", step),
        "processDefinitionKey": of_step("s.definition", step, KEY),
    }


def in_instance(instance: str) -> dict[str, ResultMember]:
    """Return the process instance, its root and its tenant."""
    return {
        "processInstanceKey": column(instance, KEY),
        "rootProcessInstanceKey": lookup("coalesce(r.root, r.key)", KEY, "instances r", "r.key", instance),
        "tenantId": TENANT,
    }


def in_element(element: str, instance: str) -> ResultMember:
    """Return the key of an element instance, for a table that only has an index by process instance."""

    def equals(keys: list[int], values: Bindings) -> str:
        listed = values.add_all(keys)
        return f"{instance} IN (SELECT instance FROM elements WHERE key IN {listed}) AND {element} IN {listed}"

    return column(element, KEY, equals=equals)


def business_id_of(instance: str) -> ResultMember:
    """Return an instance's business id."""
    return lookup("b.id", ValueKind(read_business_id, write_business_id), "business_ids b", "b.instance", instance)


def tags_of(instance: str) -> ResultMember:
    """Return an instance's tags. It must have all that a filter lists."""
    has_tag = compare("g.tag", within=f"{instance} IN (SELECT g.instance FROM tags g WHERE {{}})")

    def has_all(tags: Any, values: Bindings) -> str:
        return all_of(has_tag(tag, values) for tag in list_tag_conditions(tags))

    return ResultMember(
        f"(SELECT json_group_array(g.tag) FROM tags g WHERE g.instance = {instance})", msgspec.Raw, has_all
    )
