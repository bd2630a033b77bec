"""Turns the types of requests or responses into a small subset of JSON Schema, with the keywords of `about`.

A member has no alternatives there. It is a list, a plain value, a map, or a `ref` to an object, and may be `nullable`.
"""

from __future__ import annotations

import dataclasses
import inspect
from typing import TYPE_CHECKING, Any, Final, get_args, get_origin

from msgspec import inspect as types

if TYPE_CHECKING:
    from flowplane_engine.protocol.types import Json

_PLAIN: Final[dict[type[types.Type], Json]] = {
    types.AnyType: {},
    types.RawType: {},
    types.BoolType: {"type": "boolean"},
    types.BytesType: {"type": "string"},
    types.DateTimeType: {"type": "string", "format": "date-time"},
}


class Schemas:
    """Collects the objects that some types refer to.

    Attributes:
        objects: by the names of their classes, which are public: they name the classes of generated clients.
    """

    def __init__(self, *, of_responses: bool) -> None:
        self.objects: dict[str, Json] = {}
        self._of_responses = of_responses

    def add(self, annotation: Any) -> str:
        """Describe an object's class, and return its name."""
        return str(self._describe(types.type_info(annotation))["ref"])

    def _describe(self, kind: types.Type) -> Json:
        return {name: value for name, value in self._list_keywords(kind).items() if value is not None}

    def _list_keywords(self, kind: types.Type) -> Json:
        match kind:
            case types.Metadata(
                type=types.UnionType() as union, extra_json_schema={"title": name, "description": text}
            ):
                return self._merge(union, name, text)
            case types.Metadata():
                return self._describe(kind.type) | (kind.extra_json_schema or {})
            case types.UnionType():
                # The engine accepts the union's other types too, but only the first one is documented.
                is_nullable = self._of_responses and kind.includes_none
                return self._describe(kind.types[0]) | ({"nullable": True} if is_nullable else {})
            case types.StructType() | types.TypedDictType() | types.DataclassType():
                return self._keep(_name(kind.cls), self._describe_object(kind))
            case types.CollectionType():
                limits = {"minItems": kind.min_length, "maxItems": kind.max_length}
                return {"type": "array", "items": self._describe(kind.item_type), **limits}
            case types.DictType():
                return {"type": "object", "additionalProperties": self._describe(kind.value_type)}
            case types.LiteralType():
                # The empty text is the default of a filter.
                return {"type": "string", "enum": list(filter(None, kind.values))}
            case types.EnumType():
                return {"type": "string", "enum": [member.value for member in kind.cls]}
            case types.StrType():
                return {"type": "string", "maxLength": kind.max_length, "pattern": kind.pattern}
            case types.IntType() | types.FloatType():
                name = "integer" if isinstance(kind, types.IntType) else "number"
                return {"type": name, "minimum": kind.ge, "maximum": kind.le}
        return _PLAIN[type(kind)]

    def _describe_object(self, kind: types.StructType | types.TypedDictType | types.DataclassType) -> Json:
        members = {field.encode_name: self._describe(field.type) for field in kind.fields}
        members = {name: member for name, member in members.items() if not member.get("internal")}
        if isinstance(kind, types.DataclassType):
            # The package that the engine shares with the control plane has no `about`.
            for declared in dataclasses.fields(kind.cls):
                members[declared.name] = members[declared.name] | dict(declared.metadata)
        # A struct or a dataclass is written with its defaults.
        is_whole = self._of_responses and not isinstance(kind, types.TypedDictType)
        required = [
            field.encode_name for field in kind.fields if (field.required or is_whole) and field.encode_name in members
        ]
        if self._of_responses:
            # The control plane also passes on the responses of earlier releases.
            required = [name for name in required if "since" not in members[name]]
        if isinstance(kind, types.StructType) and kind.tag_field:
            members = {kind.tag_field: {"type": "string", "description": f"Always `{kind.tag}`."}} | members
            required.insert(0, kind.tag_field)
        description = inspect.getdoc(get_origin(kind.cls) or kind.cls)
        return {"description": description, "properties": members, "required": required}

    def _merge(self, union: types.UnionType, name: str, description: str) -> Json:
        """Describe tagged structs as one object. The engine checks which members go with the tag."""
        kinds = [kind for kind in union.types if isinstance(kind, types.StructType)]
        members = {}
        for kind in kinds:
            members.update(self._describe_object(kind)["properties"])
        tag = kinds[0].tag_field
        members[tag] = {
            "type": "string",
            "enum": [kind.tag for kind in kinds],
            "description": "What to do. It decides which of the other members apply.",
        }
        reference = self._keep(name, {"description": description, "properties": members, "required": [tag]})
        return reference | {"description": description}

    def _keep(self, name: str, schema: Json) -> Json:
        if self.objects.setdefault(name, schema) != schema:
            raise ValueError(f"Two different classes are named {name}.")
        return {"ref": name}


def _name(cls: Any) -> str:
    """`Page[Job]` is named JobPage."""
    return "".join(kind.__name__ for kind in (*get_args(cls), get_origin(cls) or cls))
