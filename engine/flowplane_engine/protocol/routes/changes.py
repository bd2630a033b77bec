"""Changes settings in place. A change names only the members that differ, so no secret has to be sent again."""

from __future__ import annotations

import hashlib
import secrets
from collections.abc import Iterable
from typing import Annotated, Any, Final, Self, TypeAlias, get_args

import msgspec

from flowplane_engine.protocol.routes.declaration import Since
from flowplane_engine.protocol.types import Input, Json, about, list_public_fields

FIRST_CHANGES: Final = Since("1.7.0", "cannot read, change or pause a single setting")
Paused: TypeAlias = Annotated[bool, about("True pauses it, and false resumes it.")]


class OutboundSetting(msgspec.Struct, frozen=True, kw_only=True):
    """A webhook, an export, a source or a sender key.

    Attributes:
        revision: random, and new with each change. A digest of the content would let a reader guess its secrets.
    """

    id: Annotated[str, about(internal=True)]
    is_paused: Annotated[bool, about(internal=True)] = False
    revision: Annotated[str, about(internal=True)] = ""
    changed_by: Annotated[str | None, about(internal=True)] = None

    @property
    def etag(self) -> str:
        """What `If-Match` must name."""
        return make_etag((self.id, self.revision))

    def revise(self, **members: Any) -> Self:
        """Return the next revision, with these members."""
        return msgspec.structs.replace(self, **members, revision=secrets.token_hex(8))


def make_etag(content: object) -> str:
    """Return the ETag of something that has no secret."""
    return f'"{hashlib.sha256(msgspec.json.encode(content)).hexdigest()[:20]}"'


def make_change(name: str, *kinds: type[msgspec.Struct], **others: Any) -> Any:
    """Return the type of a body with the public members of all these kinds, which are optional at every level."""
    members: dict[str, list[Any]] = {}
    for kind in kinds:
        public = list_public_fields(kind)
        for field in msgspec.structs.fields(kind):
            if field.name in public:
                members.setdefault(field.name, []).append(field.type)
    types = {}
    for member, found in members.items():
        inner = _find_structs(found)
        if inner:
            types[member] = Annotated[
                make_change(f"{member.title()}Change", *inner), about("Only its members that change.")
            ]
        else:
            types[member] = Annotated[found[0], _describe_change(found)]
    fields = [(member, annotation, msgspec.UNSET) for member, annotation in (types | others).items()]
    description = "The members mean the same as in a creation. Omitted ones stay. A list or a map is replaced whole."
    return msgspec.defstruct(name, fields, bases=(Input,), namespace={"__doc__": description})


def merge[Struct: msgspec.Struct](setting: Struct, given: Json) -> Struct:
    """Return a setting with the given members. Raises `ValueError`."""
    members = msgspec.structs.asdict(setting)
    for name, value in given.items():
        if members.get(name) is None:
            raise ValueError(f"This kind of setting has no field `{name}`. For another kind, create a new setting.")
        if isinstance(members[name], msgspec.Struct):
            members[name] = merge(members[name], value)
        else:
            members[name] = value
    return msgspec.convert(members, type(setting))


def refuse_changes(given: Json, noun: str, **fixed: object) -> None:
    """Take the members that cannot change out of a change, which may repeat their values. Raises `ValueError`."""
    for name, value in fixed.items():
        if given.pop(name, value) != value:
            raise ValueError(f"The {noun}'s `{name}` cannot change. Leave it out, or create another {noun}.")


def require_again(given: Json, **stored: object) -> None:
    """Raise `ValueError` if a stored secret would follow a new address, where whoever chose that could read it."""
    for name, value in stored.items():
        if value and name not in given:
            raise ValueError(f"Stored credentials are not sent to a new address or without TLS. Give “{name}” again.")


def _describe_change(annotations: Iterable[Any]) -> msgspec.Meta:
    """Describe a member by what it means in a creation, whose defaults a change does not have."""
    texts = {_find_description(annotation) for annotation in annotations}
    meaning = texts.pop() if len(texts) == 1 else "Its meaning depends on the kind, as in a creation."
    return msgspec.Meta(extra_json_schema={"description": f"{meaning} If a change omits it, it keeps its value."})


def _find_description(annotation: Any) -> str:
    arguments = get_args(annotation)
    for argument in reversed(arguments):
        if isinstance(argument, msgspec.Meta) and argument.description:
            return argument.description
    return _find_description(arguments[0]) if arguments else ""


def _find_structs(annotations: Iterable[Any]) -> list[type[msgspec.Struct]]:
    structs = []
    for annotation in annotations:
        if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct):
            structs.append(annotation)
        else:
            structs += _find_structs(get_args(annotation))
    return structs
