"""The requests and responses about drafts."""

from datetime import datetime
from typing import Annotated, Final, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.previews.schemas import BaseDigest, CallableModel
from flowplane_engine.protocol.types import Attributed, Input, about

MAX_DRAFT_BYTES: Final = 2 * 2**20

DraftKind: TypeAlias = Literal["bpmn", "dmn", "form"]


class DraftName(Input, kw_only=True):
    """A draft's name."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=200), about("The file's name without its extension.")]


class DraftUpload(DraftName, kw_only=True):
    """A draft."""

    file_type: Annotated[DraftKind, about("Which kind of model the file holds.")]
    content_base64: Annotated[str, about("At most 2 MB, which are stored unchanged.", max_bytes=MAX_DRAFT_BYTES)]
    base_sha256: Annotated[BaseDigest, about("Of the deployed file from which the draft was begun.", since="1.9.0")] = (
        ""
    )
    base_version: Annotated[
        int,
        msgspec.Meta(ge=0, le=2**31 - 1),
        about("That file's version. Without `base_sha256`, both stay as they are.", since="1.9.0"),
    ] = 0


class ModelDraft(Attributed):
    """A model that is being edited."""

    id: Annotated[str, about("Identifies the draft in routes.")]
    name: Annotated[str, about("What the console calls the draft.")]
    file_type: Annotated[str, about("Which kind of model the file holds, such as `form`.")]
    size: Annotated[int, about("The length of its content, in bytes.")]
    changed_at: Annotated[datetime, about("When the draft was last saved.")]
    etag: Annotated[str, about("Send it as `If-Match` to replace the draft.")]
    base_sha256: NotRequired[Annotated[str | None, about("Of the deployed file from which the draft was begun.")]]
    base_version: NotRequired[
        Annotated[int | None, about("The version of the deployed file from which the draft was begun.")]
    ]
    sha256: NotRequired[Annotated[str, about("Of its content, from engine 1.8.0 on.")]]
    models: NotRequired[Annotated[list[CallableModel], about("The first 100, from engine 1.8.0 on.")]]


class DraftFile(ModelDraft):
    """A draft with its content."""

    content_base64: Annotated[str, about("The file's bytes, in Base64.")]


class ModelDrafts(TypedDict):
    """All drafts, the last changed first."""

    items: Annotated[list[ModelDraft], about("The drafts, the last changed first.")]
    total: Annotated[int, about("How many there are in all.")]
