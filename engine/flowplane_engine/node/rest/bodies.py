"""Reads JSON bodies. A member that is null counts as missing, and one that is unknown is refused by name."""

from __future__ import annotations

import codecs
from typing import Annotated, Final, TypeAlias

import msgspec

from flowplane_engine.node.gateway.arguments import check_tenant, invalid_argument, read_variables
from flowplane_engine.node.rest.members import decode_members, list_members

# Keys are sent as strings, and numbers work too.
Int64: TypeAlias = Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
Int32: TypeAlias = Annotated[int, msgspec.Meta(ge=-(2**31), le=2**31 - 1)]
EMPTY: Final = msgspec.Raw(b"{}")
# Clients expect a key for an evaluation of conditions, which this engine does not store.
NO_KEY: Final = "0"

# A later client sends its new members with these values as long as its user does not set them.
_UNSET_VALUES: Final = (b"[]", b"{}", b"false", b'""')
# For these members of Tasklist's v1 API, `false` is a demand. Ignoring it would do the opposite.
_V1_FLAGS: Final = ("allowOverrideAssignment", "assigned")


class Part(msgspec.Struct, rename="camel", forbid_unknown_fields=True):
    """An object within a body."""


class Body(Part, kw_only=True):
    """A whole body. The reference only marks a command for an audit log, which this engine does not keep."""

    operation_reference: msgspec.Raw = EMPTY
    tenant_id: str = ""


class BodyWithVariables(Body, kw_only=True):
    """A body with variables, which stay as they were written."""

    variables: msgspec.Raw = EMPTY

    @property
    def text(self) -> str:
        """The variables for a command that gRPC has too, which checks them."""
        return bytes(self.variables).decode()

    @property
    def stored_variables(self) -> bytes:
        """The variables as they are stored. Raises `Refused`."""
        return to_stored_variables(self.variables)


def to_stored_variables(variables: msgspec.Raw) -> bytes:
    """Return variables as they are stored. Raises `Refused`."""
    return read_variables(bytes(variables).decode())


def read_body[Kind: Body](content: bytes, kind: type[Kind]) -> Kind:
    """Return a body of this kind; no content is an empty object. Raises `Refused`."""
    try:
        # Raw values are not checked for their encoding, so the bytes become a text first.
        text = content.removeprefix(codecs.BOM_UTF8).decode().strip()
        body = decode_members(text or "{}", kind, _check_unknown)
    except UnicodeError:
        raise invalid_argument("The body is not in UTF-8.") from None
    except RecursionError:
        raise invalid_argument("The body is nested too deeply.") from None
    except msgspec.ValidationError as error:
        raise invalid_argument(f"The body is not valid: {error}.") from None
    except msgspec.DecodeError as error:
        # The decoder also calls the input truncated if a program has cut an emoji in half.
        reason = str(error).replace("Input data was truncated", "it ends too early, or half of a character is missing")
        raise invalid_argument(f"The body is not valid JSON: {reason.removeprefix('JSON is malformed: ')}.") from None
    check_tenant(body.tenant_id)
    return body


def _check_unknown(kind: type[Body], name: str, value: bytes) -> None:
    if value not in _UNSET_VALUES or name in _V1_FLAGS:
        raise invalid_argument(
            f"This engine knows no member {name[:100]!r} here, only: {', '.join(list_members(kind))}."
        )
