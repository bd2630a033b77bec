"""Keeps a copy of a cluster away from the receivers and topics of its original."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from flowplane_engine.protocol.messages import Section
from flowplane_engine.view.alerts.retired import RetiredChannel
from flowplane_engine.view.connectors.settings import Switch
from flowplane_engine.view.destinations.registry import CHANNELS, EXPORTS
from flowplane_engine.view.sources.source import Source

if TYPE_CHECKING:
    from flowplane_engine.view.settings.store import Entries, SettingsStore


def pause_outbound(store: SettingsStore) -> None:
    """Pause all that reaches the outside, before a `View` reads it. Raises `OSError`, and can be repeated."""
    sections: list[Entries[Any]] = [
        store.open(Section.WEBHOOKS, CHANNELS),
        store.open(Section.RETIRED_CHANNELS, RetiredChannel),
        store.open(Section.EXPORTS, EXPORTS),
        store.open(Section.SOURCES, Source),
    ]
    for entries in sections:
        entries.check_files()
        for entry in list(entries.values()):
            # Storing a paused one completes a move that a crash has interrupted.
            entries.put(entry if entry.is_paused else entry.revise(is_paused=True))
    # Without a choice, a copy's connectors are off anyway.
    (switch := store.open(Section.CONNECTORS, Switch)).check_files()
    for choice in list(switch.values()):
        switch.put(Switch(is_enabled=False, runs_agents=choice.runs_agents))
