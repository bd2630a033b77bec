"""The members that say where something is: in which model, and in which instance. Arguments are columns."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

import msgspec

from flowplane_engine.protocol.business_ids import write_business_id
from flowplane_engine.protocol.searches.operators import list_tag_conditions, read_business_id
from flowplane_engine.view.queries.searches.operators import KEY, TEXT, Related, ValueKind, all_of, compare
from flowplane_engine.view.queries.searches.resource import TENANT, ResultMember, column, lookup

if TYPE_CHECKING:
    from flowplane_engine.view.queries.searches.operators import Bindings

_ROOT: Final = "coalesce(r.root, r.key)"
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


def has_root(alias: str, keys: list[int], values: Bindings) -> str:
    """Return the condition that an instance is in the tree of one of these, which two indexes answer."""
    listed = values.add_all(keys)
    return f"""{alias}.key IN (SELECT key FROM instances WHERE root IN {listed}
        UNION ALL SELECT key FROM instances WHERE key IN {listed} AND root IS NULL)"""


def in_instance(instance: str, kind: ValueKind = KEY) -> dict[str, ResultMember]:
    """Return the process instance, its root and its tenant."""
    roots = Related(
        instance,
        "SELECT r.key FROM instances r WHERE {}",
        f"SELECT 1 FROM instances r WHERE r.key = {instance} AND {{}}",
    )
    return {
        "processInstanceKey": column(instance, kind),
        "rootProcessInstanceKey": ResultMember(
            f"(SELECT {_ROOT} FROM instances r WHERE r.key = {instance})",
            kind.write,
            compare(_ROOT, kind, within=roots, equals=partial(has_root, "r")),
        ),
        "tenantId": TENANT,
    }


def in_element(element: str, instance: str, kind: ValueKind = KEY) -> ResultMember:
    """Return the key of an element instance, for a table that only has an index by process instance."""

    def equals(keys: list[int], values: Bindings) -> str:
        listed = values.add_all(keys)
        return f"{instance} IN (SELECT instance FROM elements WHERE key IN {listed}) AND {element} IN {listed}"

    return column(element, kind, equals=equals)


def business_id_of(instance: str) -> ResultMember:
    """Return an instance's business id."""
    return lookup("b.id", ValueKind(read_business_id, write_business_id), "business_ids b", "b.instance", instance)


def tags_of(instance: str) -> ResultMember:
    """Return an instance's tags. It must have all that a filter lists."""
    tagged = "SELECT g.instance FROM tags g WHERE {}"
    has_tag = compare("g.tag", within=Related(instance, tagged, f"{tagged} AND g.instance = {instance}"))

    def has_all(tags: Any, values: Bindings) -> str:
        return all_of(has_tag(tag, values) for tag in list_tag_conditions(tags))

    return ResultMember(
        f"(SELECT json_group_array(g.tag) FROM tags g WHERE g.instance = {instance})", msgspec.Raw, has_all
    )
