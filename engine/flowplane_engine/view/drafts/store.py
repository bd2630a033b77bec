"""Each draft is a file among the settings, so it is replicated and backed up by itself."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import msgspec

from flowplane_engine.previews.contents import list_models
from flowplane_engine.protocol.messages import DRAFTS_FOLDER
from flowplane_engine.protocol.routes.changes import make_etag
from flowplane_engine.support.times import to_datetime
from flowplane_engine.view.drafts.schemas import DraftKind, ModelDraft

if TYPE_CHECKING:
    from flowplane_engine.view.settings.store import SettingsStore


class StoredDraft(msgspec.Struct, frozen=True):
    """A draft's file."""

    name: str
    file_type: DraftKind
    content: bytes
    changed_at: int
    changed_by: str | None = None
    base_sha256: str | None = None
    base_version: int | None = None

    @property
    def etag(self) -> str:
        """A digest, so that a repeated request is no change."""
        return make_etag((self.name, self.file_type, self.content))

    def describe(self, draft_id: str) -> ModelDraft:
        """Return all but the content."""
        return {
            "id": draft_id,
            "name": self.name,
            "file_type": self.file_type,
            "size": len(self.content),
            "changed_at": to_datetime(self.changed_at),
            "changed_by": self.changed_by,
            "base_sha256": self.base_sha256,
            "base_version": self.base_version,
            "etag": self.etag,
            "sha256": hashlib.sha256(self.content).hexdigest(),
            "models": list_models(self.content, is_form=self.file_type == "form"),
        }


class DraftStore:
    """Only the list stays in memory, from its first use on."""

    def __init__(self, store: SettingsStore) -> None:
        self._store = store
        self._listed: dict[str, ModelDraft] | None = None

    @property
    def listed(self) -> dict[str, ModelDraft]:
        """The readable drafts, by their ids."""
        if self._listed is None:
            ids = self._store.list_models(DRAFTS_FOLDER)
            self._listed = {it: draft.describe(it) for it in ids if (draft := self.read(it))}
        return self._listed

    def reload(self) -> None:
        """Forget the list, because another view has changed the files."""
        self._listed = None

    def read(self, draft_id: str) -> StoredDraft | None:
        """Return a draft, if it is readable."""
        draft = self._store.read_model(draft_id, StoredDraft, DRAFTS_FOLDER)
        if draft is None:
            self.reload()
        return draft

    def read_defining(self, kind: str, model_id: str) -> tuple[str, StoredDraft] | None:
        """Return the last changed draft that has a process, decision or form, with its id."""
        for listed in sorted(self.listed.values(), key=lambda it: it["changed_at"], reverse=True):
            has_model = any((model["kind"], model["id"]) == (kind, model_id) for model in listed["models"])
            if has_model and (draft := self.read(listed["id"])):
                return listed["id"], draft
        return None

    def write(self, draft_id: str, draft: StoredDraft | None) -> None:
        """Replace or delete a draft. Raises `OSError`."""
        self._store.write_model(draft_id, StoredDraft, draft, DRAFTS_FOLDER)
        if draft is None:
            self.listed.pop(draft_id, None)
        else:
            self.listed[draft_id] = draft.describe(draft_id)
