"""The kinds of export and the channels for alerts. Routes, the contract and the files of settings follow from these."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.view.destinations.events.export import EventsExport
from flowplane_engine.view.destinations.notices.channels import PagerDuty, Slack, Teams
from flowplane_engine.view.destinations.search.export import SearchExport
from flowplane_engine.view.destinations.traces.export import TracesExport
from flowplane_engine.view.destinations.webhook.channel import Webhook

if TYPE_CHECKING:
    from flowplane_engine.view.destinations.base.channel import Channel
    from flowplane_engine.view.destinations.base.export import Export

EXPORTS: Final[dict[str, type[Export]]] = {
    "search": SearchExport,
    "events": EventsExport,
    "traces": TracesExport,
}
CHANNELS: Final[dict[str, type[Channel]]] = {
    "webhook": Webhook,
    "slack": Slack,
    "teams": Teams,
    "pagerduty": PagerDuty,
}
DEFAULT_CHANNEL: Final = "webhook"
