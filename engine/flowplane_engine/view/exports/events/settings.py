"""Where events go."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, Any

import msgspec

from flowplane_engine.view.outbound.addresses import check_url, parse_url
from flowplane_engine.view.outbound.certificates import clean_certificate

if TYPE_CHECKING:
    from collections.abc import Sequence


class EventsDestination(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    url: Annotated[str, msgspec.Meta(max_length=2000)] = ""
    ca_certificate: Annotated[str, msgspec.Meta(max_length=20_000)] = ""

    def describe(self) -> dict[str, Any]:
        return {"origin": parse_url(self.url, allows_http=True).origin}

    def clean(self, networks: Sequence[str]) -> EventsDestination:
        check_url(self.url.strip(), networks, allows_http=True)
        return EventsDestination(url=self.url.strip(), ca_certificate=clean_certificate(self.ca_certificate))
