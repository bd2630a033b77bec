"""The responses about exports. The request for a kind of export is its subclass of `Export`."""

from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Any, NotRequired, TypedDict, get_type_hints

from flowplane_engine.protocol.routes.changes import (
    make_change,
)
from flowplane_engine.protocol.types import Pausable, about
from flowplane_engine.view.destinations.base import export
from flowplane_engine.view.destinations.registry import EXPORTS
from flowplane_engine.view.outbound.probes import Probed


def _merge(method: str) -> Any:
    """Return a `TypedDict` with the members that this method returns for any kind."""
    members: dict[str, Any] = {}
    for kind in EXPORTS.values():
        if (function := getattr(kind, method)) is not getattr(export.Export, method):
            for name, member in get_type_hints(get_type_hints(function)["return"], include_extras=True).items():
                if members.setdefault(name, member) != member:
                    raise TypeError(f"Two kinds of export show different members named {name}.")
    return TypedDict("Merged", members, total=False)  # type: ignore[operator]


if TYPE_CHECKING:
    # A type checker cannot follow the registry. It checks these members where each kind returns them.
    class _Destinations(TypedDict): ...

    _Options = _Destinations
    _Secrets = _Destinations
else:
    _Destinations, _Options, _Secrets = map(_merge, ("describe_destination", "describe_options", "reveal"))


ExportChange = make_change("ExportChange", *EXPORTS.values(), kind=str, is_paused=bool)


class Destination(_Destinations):
    """Where an export goes, without its credentials."""


class ExportProgress(TypedDict):
    """How far an export has come."""

    state: str
    lag_ms: int
    pending_count: int
    sent_count: int
    rejected_count: int
    lost_count: int
    error: str | None
    error_at: datetime | None


class Export(_Options, ExportProgress, Pausable):
    """An export with its state and lag."""

    id: str
    kind: str
    destination: Destination
    created_at: datetime
    includes_variables: bool


class SavedExport(Export, Probed):
    """An export after a change."""


class CreatedExport(SavedExport, _Secrets):
    """A new export."""

    warnings: NotRequired[Annotated[list[str], about("Only from a creation: why nothing may arrive.")]]


class Exports(TypedDict):
    """All exports of the cluster."""

    items: list[Export]
    total: int
