"""The ways in which a request gives variables."""

from typing import Annotated, TypeAlias

import msgspec

from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.types import about

VariablesInput: TypeAlias = Annotated[msgspec.Raw, about("An object, or its JSON text, which keeps every digit.")]
FormData: TypeAlias = Annotated[
    str,
    about(
        "The JSON text of the form's changed fields. They are merged into the variables, and anything else is refused. "
        "In a list's row, `$row` is its former index, or null for a new row.",
        blank=True,
    ),
]
ValidateForm: TypeAlias = Annotated[
    bool,
    about("If true, `form_data` is refused unless the form's rules hold, as in the console.", since="1.8.0"),
]


def read_variables_input(given: VariablesInput) -> bytes:
    """Return variables as a JSON object. Raises `Refused`."""
    content = bytes(given)
    try:
        if content.startswith(b'"'):
            content = msgspec.json.decode(content, type=str).encode()
        return msgspec.json.encode(msgspec.json.decode(content, type=dict[str, msgspec.Raw]))
    except (msgspec.MsgspecError, RecursionError) as error:
        raise Refused(f"The variables must be a JSON object: {error}.") from None
