"""What each channel for alerts has, and must do. The routes call all of them webhooks."""

from __future__ import annotations

import hashlib
import secrets
from typing import TYPE_CHECKING, Annotated, ClassVar, Final, NamedTuple, Self

import msgspec

from flowplane_engine.protocol.routes.changes import (
    OutboundSetting,
)
from flowplane_engine.protocol.types import about
from flowplane_engine.view.outbound.probes import Inconclusive
from flowplane_engine.view.outbound.rules import HttpRules
from flowplane_engine.view.stalls.schemas import Alert, Stall
from flowplane_engine.view.stalls.stall import Reason
from flowplane_shared.addresses import check_url, parse_url
from flowplane_shared.signatures import make_secret

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.outbound.http_client import HttpClient, Response

_FIRST_REASONS: Final = ("lagging_view", "incident", "overdue_timer", "no_worker", "unmatched_message", "long_wait")
# Releases up to 1.6.0 may take any other in `reasons` for damage, and lose all webhooks after a downgrade.
LATER_REASONS: Final = tuple(reason for reason in Reason if reason not in _FIRST_REASONS)


class Reporter(NamedTuple):
    """The cluster that alerts come from, as `ViewSettings` has it."""

    cluster: str = ""
    console_url: str = ""

    def link_to(self, alert: Alert | None) -> str:
        """Return the console's page about an alert or a test, if there is a console."""
        if alert is None:
            page = "alerts"
        elif alert["closed_at"] is None:
            page = f"attention#stall-{alert['stall']['id']}"
        else:
            page = f"alerts/history#alert-{alert['id']}"
        return self.console_url and f"{self.console_url}/view/{page}"


class Channel(OutboundSetting, frozen=True, kw_only=True):
    """Where alerts go. An empty filter lets all of them pass."""

    kind: ClassVar[str]
    # What a message opens at the receiver stays open until another one closes it.
    keeps_incidents: ClassVar[bool] = False
    rules: ClassVar[HttpRules] = HttpRules(timeout_seconds=15)

    id: str = msgspec.field(default_factory=lambda: f"wh_{secrets.token_hex(8)}")
    name: str
    url: str
    secret: str = msgspec.field(default_factory=make_secret)
    headers: Annotated[dict[str, str], about(since="1.7.0")] = {}
    routing_key: str = ""
    # New with each routing key, so that resolving the incidents of the earlier one closes none of this one.
    series: str = ""
    reasons: tuple[Reason, ...] = ()
    later_reasons: tuple[str, ...] = ()
    processes: tuple[str, ...] = ()
    created_at: int

    def __post_init__(self) -> None:
        # A stored webhook with a damaged URL counts as unreadable, instead of failing every list and delivery.
        parse_url(self.url)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.id})"

    @property
    def all_reasons(self) -> tuple[str, ...]:
        """The filter on reasons."""
        return *self.reasons, *self.later_reasons

    def wants(self, stall: Stall) -> bool:
        """Return whether an alert passes both filters."""
        reasons = self.all_reasons
        held = {stall["process_id"], *stall.get("caller_process_ids", ())}
        is_of_process = not self.processes or not held.isdisjoint(self.processes)
        return (not reasons or stall["reason"] in reasons) and is_of_process

    def name_incident(self, alert_id: int, reporter: Reporter) -> str:
        """Return an alert's key at the receiver. By the stall's id, a late end would resolve its next alert."""
        digest = hashlib.sha256(f"{reporter.cluster}/{self.id}/{self.series}".encode()).hexdigest()
        return f"flowplane/{digest[:16]}/{alert_id}"

    def clean(self, networks: Sequence[str]) -> Self:
        """Return it as it is stored. Raises `ValueError`."""
        if self.routing_key and not self.keeps_incidents:
            raise ValueError("Only the kind `pagerduty` takes a `routing_key`.")
        host = check_url(self.url, networks).host
        return msgspec.structs.replace(self, name=self.name.strip() or host)

    def encode(self, message_type: str, time: int, alert: Alert | None, reporter: Reporter) -> bytes:
        """Return the JSON of a message about something that happened at this time. A test has no alert."""
        raise NotImplementedError

    def render(self, message: bytes, reporter: Reporter) -> bytes:
        """Return the request's body for a queued message. Raises `ValueError` if that is damaged."""
        return message

    def describe_refusal(self, response: Response) -> str | None:
        """Return a sentence, unless this response confirms a message."""
        return self.rules.describe_refusal(response.status)

    async def post(self, http_client: HttpClient, body: bytes, own_headers: dict[str, str]) -> Response:
        """Make one request. Raises `RemoteFailed`."""
        headers = self.headers | {"content-type": "application/json"} | own_headers
        return await http_client.send(parse_url(self.url), headers, body)

    async def probe(self, http_client: HttpClient) -> str:
        """Try the receiver for `run_probe`. It may take any request for an alert, so this only connects."""
        await http_client.send(parse_url(self.url), {}, b"", method=None)
        raise Inconclusive("The receiver accepts connections, and its certificate is trusted. Send a test to be sure.")

    def make_headers(self, message_id: str, seconds: int, body: bytes) -> dict[str, str]:
        """Return the channel's own headers for an attempt at this time."""
        return {}
