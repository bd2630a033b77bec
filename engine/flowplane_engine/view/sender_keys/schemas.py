"""The requests and responses about sender keys."""

from datetime import datetime
from typing import Annotated, TypeAlias, TypedDict

import msgspec

from flowplane_engine.protocol.types import Input, Pausable, about

_Name: TypeAlias = Annotated[str, msgspec.Meta(min_length=1, max_length=100), about("Who uses it. It is unique.")]


class NewSenderKey(Input):
    """A key for one sender."""

    name: _Name


class SenderKeyChange(Input):
    """Omitted members stay."""

    name: _Name | msgspec.UnsetType = msgspec.UNSET
    is_paused: Annotated[bool, about("Its senders get 503, so that they retry.")] | msgspec.UnsetType = msgspec.UNSET


class SenderKey(Pausable):
    """A key that only sends outside events, and never expires."""

    id: Annotated[str, about("Identifies the key in routes. It is not the secret.")]
    name: Annotated[str, about("Who uses it. It is unique.")]
    prefix: Annotated[str, about("The key's first characters.")]
    created_at: Annotated[datetime, about("When the key was issued.")]
    is_restored: Annotated[bool, about("A restore has paused it, and nobody has set `is_paused` since.")]


class CreatedSenderKey(SenderKey):
    """Only this response has the key."""

    secret: Annotated[str, about("Send it as a bearer token, a Basic password, or the parameter `access_token`.")]


class SenderKeys(TypedDict):
    """All keys, the oldest first."""

    items: Annotated[list[SenderKey], about("The keys without their secrets, the oldest first.")]
    total: Annotated[int, about("How many there are in all.")]
