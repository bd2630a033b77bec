"""JUEL, the expression language of Camunda 7. It calls only the methods in its own tables, and never reaches Java."""

from flowplane_engine.languages.juel.expression import JuelExpression
from flowplane_engine.languages.juel.host import Host
from flowplane_engine.languages.juel.stored import Stored, type_of, type_of_items

__all__ = ["Host", "JuelExpression", "Stored", "type_of", "type_of_items"]
