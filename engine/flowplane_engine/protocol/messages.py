"""What a node and its view tell each other. Other releases pass these on: tags stay, and new fields have a default."""

from __future__ import annotations

from enum import StrEnum
from pathlib import Path
from typing import Annotated, Final, TypeAlias
from urllib.parse import unquote

import msgspec

from flowplane_engine.core.records.requests import ClusterVariable
from flowplane_engine.protocol.cells import CellMap, RowWindow
from flowplane_engine.protocol.connectors import ReadModels
from flowplane_engine.protocol.duties import Visit
from flowplane_engine.protocol.entries import Mark, ReadEntries, Replica, WriteEntries
from flowplane_engine.protocol.event_log import Appended, AppendEvents
from flowplane_engine.protocol.history import EVENTS_COPY, ORIGINALS, ReadCheckpoint
from flowplane_engine.protocol.losses import Loss
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.sender_keys import ReadSenderKeys
from flowplane_engine.protocol.types import about
from flowplane_engine.protocol.versions import ReadVersions
from flowplane_engine.storage.log.client import LogAccess
from flowplane_engine.storage.log.heads import Head

MODULE: Final = "flowplane_engine.view"
# In the node's data folder.
FOLDER: Final = "view"
EVENTS_FILE: Final = ORIGINALS[EVENTS_COPY]
MODELS_FOLDER: Final = "monitor-models"
DRAFTS_FOLDER: Final = "drafts"
# Each of their files is one large setting.
SETTINGS_FOLDERS: Final = (MODELS_FOLDER, DRAFTS_FOLDER)
DAMAGED_FILES: Final = "*.json.damaged-*"
EVENTS_ROUTE: Final = "POST events"
# With this route, the first cell has another cell's view copy its settings.
COPY_SETTINGS_ROUTE: Final = "POST /shared-settings/copy"
REST_TARGET: Final = "v2/"
NO_VIEW: Final = "This engine runs without a history (--view no)."
MESSAGE_QUOTA: Final = "message_quota"
KEY_ROOM: Final = "disk_for_keys"
ATTACHMENT_QUOTA: Final = "document_quota"
PRESENCE_SECONDS: Final = 5.0
# A read waits up to this long for a view that works, but lags or has other searches to finish.
MAX_READ_SECONDS: Final = 300.0


class Section(StrEnum):
    """A list of settings. Its files in the node's data folder are SECTION.json and SECTION-KIND.json."""

    WEBHOOKS = "webhooks"
    EXPORTS = "exports"
    SOURCES = "sources"
    MONITORS = "monitors"
    RETENTION = "retention"
    ERASURES = "erasures"
    CONNECTORS = "connectors"
    SECRETS = "secrets"
    BUSINESS_KEYS = "business_keys"
    TASK_COLUMNS = "task_columns"
    PERFORMANCE = "performance"
    SENDER_KEYS = "sender_keys"
    RETIRED_CHANNELS = "retired_channels"
    FIRST_CELL = "first_cell"


def has_settings(data: Path) -> bool:
    """Return whether a data folder has settings, or knows that all were deleted."""
    starts = (*Section, f"{DRAFTS_FOLDER}/")
    return Mark.read(data) is not None or any(any(data.glob(f"{it}*.json")) for it in starts)


class ViewSettings(msgspec.Struct, frozen=True):
    """What the view is started with.

    Attributes:
        data: the node's data folder.
        max_bytes: history is deleted early to keep the view's file and that of events below this together.
        alert_delay_seconds: how long a stall lasts before its alert opens.
        networks: those that webhooks and exports may reach besides public ones.
        timeline, origin: where the node's data comes from. A move changes only the latter.
        cluster: tells this cluster from others at the destination of an export.
        generation: that of the node's files (`protocol.roles`); 0 on a single node.
    """

    data: str
    max_bytes: int = 2**30
    alert_delay_seconds: int = 60
    networks: tuple[str, ...] = ()
    timeline: int = 0
    cluster: str = ""
    generation: int = 0
    # Where the data's keys come from: the restored backup and its prefix, or else this cluster's prefix.
    key_sources: frozenset[str] = frozenset({""})
    # Where they mean the same instances: in that backup, and under this cluster's prefix.
    own_sources: tuple[str, ...] = ("",)
    origin: str = ""
    is_test: bool = False
    console_url: str = ""
    # Sender keys of an earlier one are revoked.
    oldest_token_version: int = 0
    # The number of cells, with those that a growth has not added yet.
    cells: int = 1

    @property
    def max_lag_ms(self) -> int:
        """The lag at which an export or a source is a stall: five minutes by default."""
        return 5 * self.alert_delay_seconds * 1000


class LogRange(msgspec.Struct, frozen=True):
    """The records that a partition's log has, and the folder of the snapshots that cover the earlier ones."""

    first: int
    last: int
    snapshots: str


class ProcessUse(msgspec.Struct):
    """A process's top-level instances, with all that they have called. `paged_size` is the part on disk."""

    process_id: Annotated[str, about("The process's id in its model.")]
    count: Annotated[int, about("How many top-level instances of it are running.")] = 0
    size: Annotated[int, about("Their bytes, with all that they have called.")] = 0
    largest_key: Annotated[str | None, about("The instance that takes the most bytes. Null if there is none.")] = None
    largest_size: Annotated[int, about("The bytes of that instance.")] = 0
    is_paused: Annotated[bool, about("If true, the process gives no jobs to workers, and its timers wait.")] = False
    stopped_count: Annotated[int, about("The instances that the engine has stopped at a limit.")] = 0
    paged_size: Annotated[int, about("The part of `size` that is on disk.")] = 0


class MessageUse(msgspec.Struct):
    """The kept messages with one name. `paged_size` is the part on disk."""

    name: Annotated[str, about("What the messages were published as.")]
    count: Annotated[int, about("How many of them are kept.")] = 0
    size: Annotated[int, about("Their bytes together.")] = 0
    paged_size: Annotated[int, about("The part of `size` that is on disk.")] = 0


class ResourceUse(msgspec.Struct):
    """What takes the memory and disk of one node in each of `cell_count` cells, in bytes, with the largest first."""

    memory_size: Annotated[int, about("The bytes of memory that are in use.")]
    memory_limit: Annotated[int | None, about("The bytes at which the memory counts as full. Null without a limit.")]
    processes: Annotated[
        list[ProcessUse], about("The largest processes, and all that are paused or have stopped instances.")
    ]
    messages: Annotated[list[MessageUse], about("The names whose kept messages take the most bytes.")]
    unreceived_size: Annotated[
        int, about("The bytes of messages that no instance has received, for `message_megabytes`.")
    ]
    version_count: Annotated[int, about("How many versions of models are deployed.")]
    models_size: Annotated[int, about("The estimated bytes that those versions take.")]
    disk_free_size: Annotated[int, about("The bytes that are left on the disk.")]
    disk_sizes: Annotated[dict[str, int], about("The bytes in the data folder, by the kind of file.")]
    document_count: Annotated[int, about("How many documents the cluster keeps.")] = 0
    documents_size: Annotated[int, about("The bytes of those documents.")] = 0
    cell_count: Annotated[int, about("Engines before 1.8.0 leave it out, and have one cell.", since="1.8.0")] = 1
    idempotency_key_count: Annotated[int, about("The keys of the last day's starts.", since="1.9.0")] = 0
    idempotency_key_room: Annotated[int, about("About how many more fit on the fullest disk.", since="1.9.0")] = 0


class StarvedJobs(msgspec.Struct, frozen=True):
    """The ready jobs of one type that get no share of their limit, because another cell is down."""

    count: int
    since: int


class Defect(msgspec.Struct, frozen=True):
    """Work that keeps failing unexpectedly, in words."""

    work: str
    since: int


class Progress(msgspec.Struct, tag="Progress"):
    """The state of the view's node.

    Attributes:
        now: the engine's time.
        is_current: the node has read the logs to their ends.
        spare_bytes: the disk space that the engine does not need.
        shortages: the nodes that have each shortage now. `use` is there with any.
        paused: the ids of the processes that a person has paused.
        stopped: the process id of each instance that is stopped at a budget, by its key.
        events: the event log; None until the node has asked for it.
        is_active: the view is no standby.
        is_idle: no node has had work lately. A change of the settings ends that.
        has_current_standby: another view could take over at once.
        has_peer_with_room: another view's disk has space for all history.
        missing_nodes: since when each node that should run has been silent.
        uploaded_erasures: the ids of the unfinished ones that the backup store has; None without a store.
        rewritten_erasures: as in `Stored`, of each other running node that has a view.
        nodes_with_old_data: those that keep files which no erasure can rewrite.
        sealed_for: the number of the freeze during which the view must change and send nothing, or 0.
        models: changes whenever a process is deployed or deleted.
        common_format: the highest data format that all running nodes read.
        at_limit: the job types whose limits are used up. They include the `paused_types`.
        defects: by partition.
        has_changes: this cell's partitions have entries of the change log.
        cluster_variables: None if the view has them already.
        earlier_visits: the workers from the time before the view's start.
        document_share: how much of their quota the documents take, from 0 to 1.
        history_limit_bytes: replaces a lower `max_bytes` of the view's settings.
        spare_memory_bytes: the memory that the node does not need now. None if it has no size.
    """

    now: int
    is_current: bool
    logs: dict[int, LogRange]
    access: LogAccess | None
    spare_bytes: int
    shortages: dict[str, list[int]] = {}
    use: ResourceUse | None = None
    paused: tuple[str, ...] = ()
    document_share: float = 0.0
    stopped: dict[int, str] = {}
    events: Head | None = Head()
    is_active: bool = True
    is_idle: bool = False
    has_current_standby: bool = False
    has_peer_with_room: bool = False
    missing_nodes: dict[int, int] = {}
    uploaded_erasures: tuple[str, ...] | None = None
    rewritten_erasures: dict[int, tuple[str, ...]] = {}
    nodes_with_old_data: list[int] = []
    sealed_for: int = 0
    models: tuple[int, int] = (0, 0)
    runs_connectors_by_default: bool = False
    runs_agents_by_default: bool = False
    common_format: int = 0
    at_limit: tuple[str, ...] = ()
    paused_types: tuple[str, ...] = ()
    starved: dict[str, StarvedJobs] = {}
    defects: dict[int, Defect] = {}
    cluster_variables: list[ClusterVariable] | None = None
    cells: CellMap = CellMap()
    earlier_visits: list[Visit] = []
    has_changes: bool = False
    history_limit_bytes: int = 0
    spare_memory_bytes: int | None = None


class Tracing(msgspec.Struct, frozen=True):
    """What nodes need to know of an export of traces. `cluster` is that of the view's settings."""

    cluster: str
    sampling: float


class Stored(msgspec.Struct):
    """The reply to `Progress`: the last record of each partition that is in the file. Without any, it needs no log.

    Attributes:
        attention: the id of the newest open alert, 0 if all is well, or None if the view cannot tell yet.
        tracing: None without an export of traces.
        is_replicated: the log servers have all settings of this generation.
        event_position: the last record of the event log that is on this view's disk.
        needs_copy: it lacks records that the logs no longer have.
        last_gap: the end of the newest gap in its history or events.
        losses: what it has lost early in the last week; None until it has opened its file.
        needs_snapshot: it cannot store a record, and can continue only from a later snapshot.
        lacks_events: its file cannot take those that wait in the event log.
        rewritten_erasures: the ids of the unfinished ones of which its files have no byte.
        quiet_for: the freeze for which it has stopped, and given the log servers its last positions.
        runs_connectors: None until a person has chosen. `runs_agents` belongs to that choice.
        has_monitors: None until it has read its settings.
        prepared_cells: all cells up to this one have got the first cell's settings from this view.
        used_bytes: what history and events take together.
    """

    state: str = "starting"
    positions: dict[int, int] = {}
    attention: int | None = None
    tracing: Tracing | None = None
    is_replicated: bool = False
    event_position: int = 0
    needs_copy: bool = False
    last_gap: int = 0
    rebuilt_at: int = 0
    lacks_events: bool = False
    rewritten_erasures: tuple[str, ...] = ()
    quiet_for: int = 0
    runs_connectors: bool | None = None
    runs_agents: bool = False
    losses: tuple[Loss, ...] | None = None
    needs_snapshot: bool = False
    has_monitors: bool | None = None
    prepared_cells: int = 1
    used_bytes: int = 0


class Presence(msgspec.Struct, tag="Sightings"):
    """The job types and names of the workers that have just asked a node for jobs."""

    workers: list[tuple[str, str]]
    progress: Progress | None = None


class ReadDuty(msgspec.Struct, tag="ReadDuty"):
    """Asks the view for its `Duty`."""

    progress: Progress | None = None


class ClientRequest(msgspec.Struct, tag="Question"):
    """A client's request. `target` is relative to /view/v1/. Without `scopes`, it may do everything.

    After the `deadline` on the machine's monotonic clock, the client has been told that the view does not answer.
    Only a read outlasts it, while the view works.
    `event_headers` and `if_match` are None if the request came through a release that drops them.
    A request below /v2 has a `rest_route`. Its target is `REST_TARGET`, the path's variable part, and the query.
    """

    method: str
    target: str
    body: bytes
    scopes: frozenset[str] | None
    deadline: float = 0
    progress: Progress | None = None
    content_type: str = ""
    event_headers: tuple[tuple[str, str], ...] | None = None
    if_match: tuple[str, ...] | None = None
    rest_route: str = ""
    # That of the node that has checked the token. During a revocation, the view's node may have another.
    token_version: int = 0
    idempotency_key: str = ""
    # The rows that a merge still needs from a cell, after it has seen that cell's first part.
    window: RowWindow | None = None
    # The view of this cell answers alone. With 0, the request spreads as its route declares.
    cell: int = 0
    # The time of the view that asks for this cell's part of an answer, or 0 if the whole answer is wanted.
    merged_at: int = 0
    # The sender keys of earlier token versions are revoked.
    revoked_below_version: int = 0
    # A request with a `rest_route` does not wait until the history has all acknowledged commands.
    may_lag: bool = False
    traceparent: str = ""

    @property
    def needs_latest(self) -> bool:
        """Whether the answer must cover all acknowledged commands."""
        return bool(self.rest_route) and not self.may_lag

    @property
    def rest_name(self) -> str:
        """The variable part of the path of a request with a `rest_route`."""
        return unquote(self.target.partition("?")[0].removeprefix(REST_TARGET))

    @property
    def path(self) -> str:
        """The target as routes declare it, without its query."""
        return self.target.partition("?")[0].strip("/")

    @property
    def brings_events(self) -> bool:
        """Whether it delivers outside events."""
        return f"{self.method} {self.path}" == EVENTS_ROUTE


class InboundRequest(msgspec.Struct, tag="InboundRequest"):
    """A request to a model's webhook. `deadline` is as in `ClientRequest`."""

    method: str
    target: str
    headers: dict[str, str]
    body: bytes
    deadline: float = 0
    progress: Progress | None = None


class Command(msgspec.Struct, tag="Command"):
    """A request to the engine's REST interface, which the view makes for a route, a repair, a source or a connector."""

    method: str
    path: str
    body: bytes
    content_type: str = ""
    idempotency_key: str = ""
    author_id: str = ""
    traceparent: str = ""

    def in_trace(self, traceparent: str) -> Command:
        """Return the command with the trace context of the request that has caused it."""
        return msgspec.structs.replace(self, traceparent=traceparent)


class AskCell(msgspec.Struct, tag="AskCell"):
    """Asks the node to pass a request on to the view of `request.cell`. The reply is a `Response`."""

    request: ClientRequest
    seconds: float


class ReadProgress(msgspec.Struct, tag="ReadProgress"):
    """Asks the node for a `Progress` that covers all acknowledged commands."""


class Response(msgspec.Struct):
    """An HTTP status with a JSON body, or with the `detail` and `title` of a problem. `is_packed`: by zlib."""

    status: int
    body: bytes = b""
    detail: str = ""
    title: str = ""
    etag: str = ""
    is_packed: bool = False
    is_replay: bool = False

    @classmethod
    def of_refusal(cls, refusal: Refused) -> Response:
        """Return the response that passes a refusal on."""
        return cls(refusal.status, detail=refusal.detail, title=refusal.title)


encode = msgspec.msgpack.Encoder().encode
NodeRequest: TypeAlias = (
    Progress | Presence | ClientRequest | InboundRequest | Appended | ReadCheckpoint | ReadSenderKeys | ReadDuty
)
_requests: msgspec.msgpack.Decoder[NodeRequest] = msgspec.msgpack.Decoder(NodeRequest)
read_request = _requests.decode
read_stored = msgspec.msgpack.Decoder(Stored).decode
ViewRequest: TypeAlias = (
    Command | ReadEntries | WriteEntries | AppendEvents | ReadModels | ReadVersions | ReadProgress | AskCell
)
_view_requests: msgspec.msgpack.Decoder[ViewRequest] = msgspec.msgpack.Decoder(ViewRequest)
read_view_request = _view_requests.decode
read_replica = msgspec.msgpack.Decoder(Replica).decode
read_response = msgspec.msgpack.Decoder(Response).decode
