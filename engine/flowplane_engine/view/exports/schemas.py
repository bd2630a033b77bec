"""The responses about exports. The request for a kind of export is its subclass of `Export`."""

from datetime import datetime
from typing import TYPE_CHECKING, Annotated, Any, NotRequired, TypedDict, get_type_hints

from flowplane_engine.protocol.routes.changes import Paused, make_change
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


_FixedKind = Annotated[str, about("It cannot change, but a request may repeat it.")]
ExportChange = make_change("ExportChange", *EXPORTS.values(), kind=_FixedKind, is_paused=Paused)


class Destination(_Destinations):
    """Where an export goes, without its credentials."""


class ExportProgress(TypedDict):
    """How far an export has come."""

    state: Annotated[str, about("`current`, `copying`, `behind`, `failing`, `paused` or `waiting`.")]
    lag_ms: Annotated[int, about("For how long the oldest unsent record has waited, or the export has failed.")]
    pending_count: Annotated[int, about("The records that it has yet to send.")]
    sent_count: Annotated[int, about("The records that the destination has accepted.")]
    rejected_count: Annotated[int, about("The records that the destination has refused.")]
    lost_count: Annotated[int, about("The records that were dropped before it could send them.")]
    error: Annotated[str | None, about("The last error, for people. Null if there is none.")]
    error_at: Annotated[datetime | None, about("When that error occurred. Null if there is none.")]


class Export(_Options, ExportProgress, Pausable):
    """An export with its state and lag."""

    id: Annotated[str, about("Identifies the export in routes.")]
    kind: Annotated[str, about("What it sends: documents for a search server, events or traces.")]
    destination: Annotated[Destination, about("Where it sends, without credentials.")]
    created_at: Annotated[datetime, about("When the export was added.")]
    includes_variables: Annotated[bool, about("Whether the values of variables leave the cluster with it.")]


class SavedExport(Export, Probed):
    """An export after a change."""


class CreatedExport(SavedExport, _Secrets):
    """A new export."""

    warnings: NotRequired[Annotated[list[str], about("Only from a creation: why nothing may arrive.")]]


class Exports(TypedDict):
    """All exports of the cluster."""

    items: Annotated[list[Export], about("The exports, each with its progress.")]
    total: Annotated[int, about("How many there are in all.")]
