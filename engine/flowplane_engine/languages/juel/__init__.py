"""JUEL, the expression language of Camunda 7. It calls only the methods in its own tables, and never reaches Java."""

from flowplane_engine.languages.juel.expression import JuelExpression
from flowplane_engine.languages.juel.host import Host
from flowplane_engine.languages.juel.methods.typed_values import TYPED_GETTERS
from flowplane_engine.languages.juel.object_types import hide_members
from flowplane_engine.languages.juel.stored import Stored, list_items, mark_as_guessed, store_list, store_map, type_of

__all__ = [
    "TYPED_GETTERS",
    "Host",
    "JuelExpression",
    "Stored",
    "hide_members",
    "list_items",
    "mark_as_guessed",
    "store_list",
    "store_map",
    "type_of",
]
