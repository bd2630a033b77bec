"""All that a new channel for alerts and a new destination of exports need, besides their lines in the registry."""

from typing import Annotated, TypedDict

import msgspec
from flowplane_engine.protocol.types import about
from flowplane_engine.view.destinations.base.channel import Channel
from flowplane_engine.view.destinations.base.destination import Destination
from flowplane_engine.view.destinations.base.export import Export, Origin
from flowplane_engine.view.feeds.transitions.feed import TransitionFeed
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.http_client import HttpClient
from flowplane_engine.view.outbound.rules import HttpRules

from flowplane_shared.addresses import check_url, parse_url

RULES = HttpRules("log server")


class Chat(Channel, frozen=True, kw_only=True):
    kind = "chat"

    def encode(self, message_type, time, alert, reporter):
        return msgspec.json.encode({"text": alert["stall"]["summary"] if alert else "A test"})


class LinesDestination(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A log server."""

    url: str
    stream: str


class ShownDestination(TypedDict):
    origin: Origin
    stream: Annotated[str, about("Only for lines.")]


class LinesExport(Export, frozen=True, kw_only=True, tag="lines"):
    """Sends a line for each transition."""

    first_release = "9.0.0"

    destination: LinesDestination

    def clean(self, networks):
        check_url(self.destination.url, networks)
        return self

    def describe_destination(self) -> ShownDestination:
        return {"origin": parse_url(self.destination.url).origin, "stream": self.destination.stream}

    def connect(self, view):
        feed = TransitionFeed(view.database, lambda _: True, includes_variables=False, since=self.since)
        return feed, LogServer(self.destination, view.settings.networks)


class LogServer(Destination):
    def __init__(self, settings, networks):
        self._settings, self._http_client = settings, HttpClient(RULES, networks)

    async def send(self, records):
        body = "".join(f"{self._settings.stream} {it.type}\n" for it in records).encode()
        response = await self._http_client.send(parse_url(self._settings.url), {}, body)
        if refusal := RULES.describe_refusal(response.status):
            raise RemoteFailed(refusal)
        return 0
