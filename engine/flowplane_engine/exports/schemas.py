"""The responses about exports. The request for a kind of export is its subclass of `Export`."""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Required, TypedDict

from flowplane_engine.connectors.kafka.settings import Kafka
from flowplane_engine.contract.types import about


class Destination(TypedDict, total=False):
    """Where an export goes, without its credentials."""

    origin: Annotated[str, about("Only for a destination with a URL.")]
    authentication: Annotated[str, about("Only for search.")]
    index_prefix: Annotated[str, about("Only for search.")]
    kafka: Annotated[Kafka, about("Only for events to Kafka.")]
    topic: Annotated[str, about("Only for events to Kafka.")]
    format: Annotated[str, about("Only for traces.")]
    service_name: Annotated[str, about("Only for traces.")]


class ExportSettings(TypedDict, total=False):
    """What depends on an export's kind."""

    destination: Required[Destination]
    includes_history: Annotated[bool, about("Only for events.")]
    types: Annotated[Sequence[str], about("Only for events.")]
    processes: Annotated[Sequence[str], about("Only for events.")]
    sampling: Annotated[float, about("Only for traces.")]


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


class Export(ExportSettings, ExportProgress):
    """An export with its state and lag."""

    id: str
    kind: str
    created_at: datetime
    includes_variables: bool


class ExportSecrets(TypedDict, total=False):
    """What only the response to an export's creation shows."""

    secret: Annotated[str, about("Only for events to a webhook.")]


class CreatedExport(Export, ExportSecrets):
    """A new export."""


class Exports(TypedDict):
    """All exports of the cluster."""

    items: list[Export]
    total: int
