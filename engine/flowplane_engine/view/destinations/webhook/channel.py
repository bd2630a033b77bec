"""Alerts as JSON, signed as Standard Webhooks defines."""

from typing import ClassVar

import msgspec

from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.destinations.base.channel import Channel, Reporter
from flowplane_engine.view.stalls.schemas import Alert
from flowplane_shared.signatures import sign


class Webhook(Channel, frozen=True, kw_only=True):
    """A receiver that the tenant has written."""

    kind: ClassVar[str] = "webhook"

    def encode(self, message_type: str, time: int, alert: Alert | None, reporter: Reporter) -> bytes:
        """Include the whole alert."""
        data: dict[str, object] = {"webhook": {"id": self.id, "name": self.name}, "alert": alert}
        if link := reporter.link_to(alert):
            data["link"] = link
        return msgspec.json.encode({"type": message_type, "timestamp": to_datetime(time), "data": data})

    def make_headers(self, message_id: str, seconds: int, body: bytes) -> dict[str, str]:
        """Sign the message."""
        return sign(self.secret, message_id, seconds, body)
