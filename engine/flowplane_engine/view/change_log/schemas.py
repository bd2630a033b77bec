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

    name: Annotated[str, about("The field of the setting that differs.")]
    before: _Value
    after: _Value


class LoggedVersion(TypedDict):
    """A version that a deployment has added, and where its client says that the file came from."""

    resource_key: Annotated[str, about("The key by which routes name this version.")]
    draft_id: Annotated[str | None, about("The draft from which the file was deployed. Otherwise null.")]
    source_cluster_id: Annotated[str | None, about("The cluster from which the file was promoted. Otherwise null.")]


class LoggedChange(TypedDict):
    """A deployment, or the change of a setting."""

    id: Annotated[str, about("Identifies the entry in routes. A later entry has a higher number.")]
    kind: Annotated[str, about("What was changed: models, or a type of setting.")]
    action: Annotated[str, about("`deployed`, `created`, `changed` or `deleted`.")]
    subject: Annotated[str, about("The setting's id.")]
    name: Annotated[str, about("What was changed, for people.")]
    changed_at: Annotated[datetime, about("When the change was made.")]
    changed_by: Annotated[
        str | None, about("The id of the user or API credential, or a cluster credential's client id.")
    ]
    differences: Annotated[list[ValueDifference], about("Each changed field, with its old and its new value.")]
    is_shortened: Annotated[bool, about("A list leaves out parts of long values, and differences after the tenth.")]
    sets_secret: Annotated[bool, about("It has set a credential, a certificate or a URL. These are never logged.")]
    is_erased: Annotated[bool, about("If true, somebody has erased the entry's values.")]
    note: Annotated[str | None, about("What its author has written about a deployment. Null if nothing.")]
    versions: Annotated[list[LoggedVersion], about("What a deployment has added. Empty for a setting.")]


class UndoStep(TypedDict):
    """An ordinary request. `deploy_models` takes the files of `get_replaced_bundle`."""

    operation: Annotated[str, about("The id of the route to call, such as `deploy_models`.")]
    name: Annotated[str, about("The variable part of its path.")]
    body: Annotated[Opaque, about("What to send in that request.")]
    if_match: Annotated[str | None, about("The value for the header `If-Match`. Null if the route needs none.")]


class StayingModel(TypedDict):
    """A model that a deployment has added beside new versions of others. Its undo leaves it deployed."""

    kind: Annotated[str, about("`process`, `dmn` or `form`.")]
    id: Annotated[str, about("The id that the model has in its file.")]
    resource_key: Annotated[str, about("The key by which you can delete the model's version.")]


class UndoPlan(TypedDict):
    """What undoing a change would do now."""

    refusal: Annotated[str | None, about("Why the change cannot be undone, and what you can do instead.")]
    differences: Annotated[list[ValueDifference], about("The values that the undo would change.")]
    warnings: Annotated[list[str], about("What to know before you go on, for people.")]
    staying_models: NotRequired[
        Annotated[list[StayingModel], about("What the deployment has added, and the undo leaves deployed.")]
    ]
    steps: Annotated[list[UndoStep], about("The requests that carry the undo out, in order.")]
    preview_id: Annotated[str, about("Send it with the undo, so that it does only what this plan shows.")]


class LoggedChangeDetail(LoggedChange):
    """A change with its whole values."""

    later_changes: Annotated[list[LoggedChange], about("The latest 20 of the same setting or models.")]
    undo: Annotated[UndoPlan, about("What undoing the change would do now.")]


class ErasedChanges(TypedDict):
    """How many entries have lost their values."""

    count: Annotated[int, about("How many entries have lost their values.")]
