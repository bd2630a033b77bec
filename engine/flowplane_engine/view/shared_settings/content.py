"""Reads the shared settings in the first cell, and stores them in another cell."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

import msgspec

from flowplane_engine.protocol.erasures import Erasure
from flowplane_engine.protocol.messages import Section
from flowplane_engine.view.actions.erasure.copies import adopt_erasures, list_for_cell
from flowplane_engine.view.connectors.settings import Switch
from flowplane_engine.view.exports.exports import ClusterName
from flowplane_engine.view.queries.request import ReadSide
from flowplane_engine.view.settings.replication.files import Files
from flowplane_engine.view.settings.replication.part import Origin
from flowplane_engine.view.stalls.all_cells import WATCHING_CELL

if TYPE_CHECKING:
    from flowplane_engine.view.actions.erasure.erasures import Erasures
    from flowplane_engine.view.alerts.alerts import Alerts
    from flowplane_engine.view.connectors.runtime import HttpConnectors
    from flowplane_engine.view.exports.exports import Exports
    from flowplane_engine.view.performance.tracker import PerformanceTracker
    from flowplane_engine.view.settings.retention import Retention
    from flowplane_engine.view.settings.store import SettingsStore

# They travel as files, so that a cell keeps what only a later release understands.
COPIED_SECTIONS: Final = (
    Section.RETENTION,
    Section.BUSINESS_KEYS,
    Section.PERFORMANCE,
    Section.TASK_COLUMNS,
    Section.EXPORTS,
    Section.WEBHOOKS,
)


class SharingView(ReadSide, Protocol):
    """The parts of a view whose settings are shared."""

    store: SettingsStore
    alerts: Alerts
    connectors: HttpConnectors
    erasures: Erasures
    exports: Exports
    performance: PerformanceTracker
    retention: Retention

    def reload_history_settings(self) -> None:
        """Read the settings again that decide what the history keeps and shows."""


class CopyRequest(msgspec.Struct):
    """Asks the first cell for `SharedSettings`. Erasures can be large, so the cell names those that it has.

    `returned` has the erasures that the first cell has lost.
    """

    cell: int
    erasure_ids: set[str]
    returned: list[Erasure] = []


class SharedSettings(msgspec.Struct):
    """All that another cell needs. It keeps its own copy of a section that is left out.

    With `own_erasure_ids`, the first cell asks for the other erasures, because it may run on an older copy.
    """

    sections: dict[str, bytes]
    cluster: str
    runs_connectors: bool
    erasures: list[Erasure]
    own_erasure_ids: set[str] | None = None
    runs_agents: bool = False


def read_shared(view: SharingView, request: CopyRequest) -> SharedSettings:
    """Return the first cell's settings. Raises `OSError`."""
    files = Files(Path(view.settings.data))
    sections = {str(section): files.read(section) for section in COPIED_SECTIONS}
    if request.cell != WATCHING_CELL:
        # No other cell needs their secrets.
        del sections[Section.WEBHOOKS]
    # If a damaged file counted as empty, the other cells would delete the history and the sums that it keeps.
    for section, part in ((Section.RETENTION, view.retention.entries), (Section.PERFORMANCE, view.performance.entries)):
        if not sections[section] and not part.is_complete():
            del sections[section]
    erasures = list_for_cell(view.erasures, view.settings, request.cell, request.erasure_ids)
    switch = view.connectors.switch
    return SharedSettings(sections, view.exports.cluster, switch.is_enabled, erasures, runs_agents=switch.runs_agents)


def adopt_shared(view: SharingView, shared: SharedSettings) -> None:
    """Store and use the first cell's settings. Raises `OSError`, and can be repeated."""
    data = Path(view.settings.data)
    files = Files(data)
    view.store.open(Section.FIRST_CELL, ClusterName).put(ClusterName(shared.cluster))
    view.connectors.settings.switch.put(Switch(shared.runs_connectors, shared.runs_agents))
    adopt_erasures(view.erasures, view.settings, shared.erasures)
    if exports := shared.sections.get(Section.EXPORTS):
        view.exports.expect(msgspec.msgpack.decode(exports, type=dict[str, bytes]).values())
    try:
        for section in COPIED_SECTIONS:
            if section in shared.sections:
                view.store.note_change(data / f"{section}.json")
                files.write(section, shared.sections[section], Origin.NEWER_REPLICA)
    finally:
        view.exports.adopt_stored()
        view.alerts.adopt_stored()
        view.reload_history_settings()
        view.stalls.forget()
