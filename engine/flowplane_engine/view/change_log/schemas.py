"""The requests and responses of the change log."""

from datetime import datetime
from typing import Annotated, Final, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.core.records.changes import ChangeKind
from flowplane_engine.protocol.types import Input, Key, Opaque, about

_LABELS: Final = {kind.value: kind.replace("_", " ").capitalize() for kind in ChangeKind} | {
    "model_deletion": "Model version",
    "process_pause": "Pause of a process",
    "webhook": "Alert channel",
    "source": "Kafka source",
    "monitor_model": "Model of a monitor",
    "performance": "Performance settings",
}
_Value: TypeAlias = Annotated[str | None, about("JSON text, or null if it is not set.")]


class LoggedChangeQuery(Input, kw_only=True):
    """Which changes are wanted."""

    kind: Annotated[ChangeKind | None, about(labels=_LABELS)] = None
    name: Annotated[str, about("A part of a setting's name or id, of a model's id, or of a note.")] = ""
    changed_by: str = ""
    resource_key: Annotated[
        list[Key], msgspec.Meta(max_length=100), about("The deployment of this version. Repeat it for several.")
    ] = []
    limit: Annotated[int, msgspec.Meta(ge=1, le=200), about("50 by default.")] = 50
    cursor: Annotated[
        str,
        msgspec.Meta(pattern="^[0-9]{0,18}$"),
        about("`next_cursor` of the previous page.", blank=True),
        about(invalid="Use the next_cursor of the previous page."),
    ] = ""


class ValueDifference(TypedDict):
    """A field with its old and its new value."""

    name: str
    before: _Value
    after: _Value


class LoggedVersion(TypedDict):
    """A version that a deployment has added, and where its client says that the file came from."""

    resource_key: str
    draft_id: str | None
    source_cluster_id: str | None


class LoggedChange(TypedDict):
    """A deployment, or the change of a setting."""

    id: str
    kind: str
    action: Annotated[str, about("`deployed`, `created`, `changed` or `deleted`.")]
    subject: Annotated[str, about("The setting's id.")]
    name: str
    changed_at: datetime
    changed_by: Annotated[
        str | None, about("The id of the user or API credential, or a cluster credential's client id.")
    ]
    differences: list[ValueDifference]
    is_shortened: Annotated[bool, about("A list leaves out parts of long values, and differences after the tenth.")]
    sets_secret: Annotated[bool, about("It has set a credential, a certificate or a URL. These are never logged.")]
    is_erased: bool
    note: str | None
    versions: list[LoggedVersion]


class UndoStep(TypedDict):
    """An ordinary request. `deploy_models` takes the files of `get_replaced_bundle`."""

    operation: str
    name: Annotated[str, about("The variable part of its path.")]
    body: Opaque
    if_match: str | None


class StayingModel(TypedDict):
    """A model that a deployment has added beside new versions of others. Its undo leaves it deployed."""

    kind: Annotated[str, about("`process`, `dmn` or `form`.")]
    id: str
    resource_key: str


class UndoPlan(TypedDict):
    """What undoing a change would do now."""

    refusal: Annotated[str | None, about("Why the change cannot be undone, and what you can do instead.")]
    differences: list[ValueDifference]
    warnings: list[str]
    staying_models: NotRequired[list[StayingModel]]
    steps: list[UndoStep]
    preview_id: str


class LoggedChangeDetail(LoggedChange):
    """A change with its whole values."""

    later_changes: Annotated[list[LoggedChange], about("The latest 20 of the same setting or models.")]
    undo: UndoPlan


class ErasedChanges(TypedDict):
    """How many entries have lost their values."""

    count: int
