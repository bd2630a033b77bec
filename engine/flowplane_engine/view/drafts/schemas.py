"""The requests and responses about drafts."""

from datetime import datetime
from typing import Annotated, Final, Literal, NotRequired, TypeAlias, TypedDict

import msgspec

from flowplane_engine.previews.schemas import CallableModel
from flowplane_engine.protocol.types import Input, about

MAX_DRAFT_BYTES: Final = 2 * 2**20

DraftKind: TypeAlias = Literal["bpmn", "dmn", "form"]


class DraftName(Input, kw_only=True):
    """A draft's name."""

    name: Annotated[str, msgspec.Meta(min_length=1, max_length=200), about("The file's name without its extension.")]


class DraftUpload(DraftName, kw_only=True):
    """A draft."""

    file_type: DraftKind
    content_base64: Annotated[str, about("At most 2 MB, which are stored unchanged.", max_bytes=MAX_DRAFT_BYTES)]


class ModelDraft(TypedDict):
    """A model that is being edited."""

    id: str
    name: str
    file_type: str
    size: int
    changed_at: datetime
    etag: str
    sha256: NotRequired[Annotated[str, about("Of its content, from engine 1.8.0 on.")]]
    models: NotRequired[Annotated[list[CallableModel], about("The first 100, from engine 1.8.0 on.")]]


class DraftFile(ModelDraft):
    """A draft with its content."""

    content_base64: str


class ModelDrafts(TypedDict):
    """All drafts, the last changed first."""

    items: list[ModelDraft]
    total: int
