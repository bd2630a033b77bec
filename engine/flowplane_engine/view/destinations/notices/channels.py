"""These queue a plain webhook's message, and rewrite it for each attempt.

So the queue holds no routing key, and an erasure finds every text in it.
"""

from __future__ import annotations

import re
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, ClassVar, Final, Self

import msgspec

from flowplane_engine.view.destinations.webhook.channel import Webhook
from flowplane_engine.view.outbound.errors import RemoteFailed
from flowplane_engine.view.outbound.probes import Inconclusive
from flowplane_engine.view.outbound.rules import HttpRules
from flowplane_shared import notices
from flowplane_shared.webhooks import SLACK_PROBE_BODY, rejects_only_probe_body

if TYPE_CHECKING:
    from collections.abc import Sequence

    from flowplane_engine.view.destinations.base.channel import Reporter
    from flowplane_engine.view.outbound.http_client import HttpClient, Response

_SLACK_CODE: Final = re.compile(rb"(?=.{,60}$)[a-z]+(_[a-z]+)+")


class _Service(Webhook, frozen=True, kw_only=True):
    def render(self, message: bytes, reporter: Reporter) -> bytes:
        try:
            notice = self._describe(msgspec.json.decode(message), reporter)
            return notices.encode_notice(self.kind, notice, self.routing_key)
        except msgspec.MsgspecError, AttributeError, KeyError, TypeError:
            raise ValueError("The message is damaged.") from None

    def _describe(self, message: dict[str, Any], reporter: Reporter) -> notices.Notice:
        if (alert := message["data"]["alert"]) is None:
            return notices.describe_test(
                message["type"], self.id, self.name, message["timestamp"], reporter.link_to(None)
            )
        stall = alert["stall"]
        is_open = alert["closed_at"] is None
        return notices.Notice(
            state="problem" if is_open else "resolved",
            key=self.name_incident(alert["id"], reporter),
            title=f"{'Problem' if is_open else 'Resolved'}: {stall['summary']}",
            source=self.name,
            time=message["timestamp"],
            link=reporter.link_to(alert),
            text=f"{stall['explanation']}\n{stall['advice']}" if is_open else "",
            facts=(
                ("Process", stall["process_name"] or stall["process_id"]),
                ("Step", stall["element_name"] or stall["element_id"]),
            ),
        )


class Slack(_Service, frozen=True, kw_only=True):
    """An incoming webhook."""

    kind: ClassVar[str] = "slack"
    rules: ClassVar[HttpRules] = Webhook.rules._replace(max_response_bytes=100)

    def describe_refusal(self, response: Response) -> str | None:
        """Add Slack's code, such as channel_is_archived. Any other body might quote the URL."""
        refusal = super().describe_refusal(response)
        if refusal and _SLACK_CODE.fullmatch(response.body):
            return f"{refusal} Slack's reason is {response.body.decode()}."
        return refusal

    async def probe(self, http_client: HttpClient) -> str:
        """Send broken JSON, which posts nothing. Slack checks the URL before the body."""
        response = await self.post(http_client, SLACK_PROBE_BODY, {})
        if response.body == b"invalid_payload":
            return "Slack knows this URL. Nothing was posted."
        is_unclear = rejects_only_probe_body(response.status, response.body)
        if not is_unclear and (refusal := self.describe_refusal(response)):
            raise RemoteFailed(refusal)
        raise Inconclusive("The receiver does not respond as Slack's incoming webhooks do. Send a test to be sure.")


class Teams(_Service, frozen=True, kw_only=True):
    """A workflow that posts the cards of a request. Any request runs it, so a probe only connects."""

    kind: ClassVar[str] = "teams"


class PagerDuty(_Service, frozen=True, kw_only=True):
    """An integration of the Events API v2."""

    kind: ClassVar[str] = "pagerduty"
    keeps_incidents: ClassVar[bool] = True

    def clean(self, networks: Sequence[str]) -> Self:
        """Require the key."""
        url = notices.complete_pagerduty_url(self.url)
        key = notices.clean_routing_key(self.routing_key)
        return super(PagerDuty, msgspec.structs.replace(self, url=url, routing_key=key)).clean(networks)

    def describe_refusal(self, response: Response) -> str | None:
        """Name the usual cause."""
        refusal = super().describe_refusal(response)
        if response.status == HTTPStatus.BAD_REQUEST:
            return f"{refusal} Check the routing key and its region."
        return refusal

    async def probe(self, http_client: HttpClient) -> str:
        """Resolve the incident of a test, which pages nobody."""
        notice = notices.describe_end(notices.name_test(self.id))
        response = await self.post(http_client, notices.encode_notice(self.kind, notice, self.routing_key), {})
        if refusal := self.describe_refusal(response):
            raise RemoteFailed(refusal)
        raise Inconclusive("PagerDuty accepts events, and nobody was paged. Send a test to see whom this key reaches.")
