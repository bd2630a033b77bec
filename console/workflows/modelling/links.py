"""The models that a process can call: those that are deployed, and those that are still drafts."""

from __future__ import annotations

import time
from collections import Counter

from common.errors import InvalidRequest
from console.workflows.page import Json, ViewPage
from flowplane_shared.folding import fold
from provisioning.domain.releases import Feature
from provisioning.workflows.contract import members_of

LIMITS = members_of("NewDeployment")["files"]
TOO_MUCH = (
    f"A deployment can have at most {LIMITS['maxItems']} files and {LIMITS['max_bytes'] // 2**20} MB. "
    "Choose fewer or smaller files."
)
_MAX_CHOICES = 1000
# The preview offers the drafts that were not reached in this time.
_SEARCH_SECONDS = 5


def list_choices(page: ViewPage) -> list[Json]:
    """Return each model once, by name, with the address at which it is edited."""
    found: dict[tuple[str, str], Json] = {}

    def add(kind: str, model_id: str, name: str, state: str, **opened: str) -> None:
        url = page.url("editor", **opened)
        found[kind, model_id] = {"kind": kind, "id": model_id, "name": name or model_id, "state": state, "url": url}

    for it in page.query("resources", versions="latest", limit=_MAX_CHOICES)["items"]:
        if it["kind"] != "dmn":
            add(it["kind"], it["id"], it["name"], f"version {it['version']}", resource=it["resource_key"])
    for it in page.query("decisions", limit=_MAX_CHOICES)["items"]:
        add("decision", it["decision_id"], it["name"], f"version {it['version']}", resource=it["resource_key"])
    for draft in page.query("drafts")["items"]:
        for it in draft.get("models", ()):
            if (it["kind"], it["id"]) not in found:
                add(it["kind"], it["id"], it["name"] or draft["name"], "draft", draft=draft["id"])
    return sorted(found.values(), key=lambda it: fold(it["name"]))


def add_files(kept: list[Json], added: list[Json]) -> list[Json]:
    """Return a deployment's files. An added one replaces the kept one of its name. Raises `InvalidRequest`."""
    names = {it["name"] for it in added}
    files = [*(it for it in kept if it["name"] not in names), *added]
    size = sum(len(it["content_base64"].rstrip("=")) * 3 // 4 for it in files)
    if len(files) > LIMITS["maxItems"] or size > LIMITS["max_bytes"]:
        raise InvalidRequest(TOO_MUCH)
    return files


def list_drafts(page: ViewPage) -> list[Json]:
    """Return the drafts, the last changed first, each with a `file_name` that no other has."""
    drafts: list[Json] = page.query("drafts")["items"]
    for draft in drafts:
        # An upload would lose what precedes a slash.
        draft["name"] = draft["name"].replace("/", "-").replace("\\", "-")
    counts = Counter((it["name"], it["file_type"]) for it in drafts)
    for draft in drafts:
        stem = draft["name"]
        if counts[stem, draft["file_type"]] > 1:
            stem = f"{stem[:150]} ({draft['id']})"
        draft["file_name"] = f"{stem}.{draft['file_type']}"
    return drafts


def add_drafts(page: ViewPage, files: list[Json], drafts: list[Json]) -> list[Json]:
    """Return a deployment's files with those of some drafts. Raises `InvalidRequest`."""
    for draft in drafts:
        content = page.query("drafts", draft["id"])["content_base64"]
        origin = describe_origin(page, draft["id"], draft.get("base_sha256"))
        files = add_files(files, [{"name": draft["file_name"], "content_base64": content, **origin}])
    return files


def describe_origin(page: ViewPage, draft_id: str | None, base_sha256: str | None) -> Json:
    """Return the members of a file by which a preview finds later work."""
    origin = {"draft_id": draft_id, "base_sha256": base_sha256} if page.can_use(Feature.CHANGE_LOG) else {}
    return {name: value for name, value in origin.items() if value}


def find_called_drafts(page: ViewPage, preview: Json) -> list[Json]:
    """Return the newest draft of each model that a preview calls but lacks, unless it is deployed as it is."""
    calls = {(it["kind"], it["id"]): it for it in preview.get("calls", ())}
    if not calls:
        return []
    included = {it["name"] for it in preview["files"]}
    found = []
    for draft in list_drafts(page):
        models = {(it["kind"], it["id"]) for it in draft.get("models", ())}
        called = [calls.pop(it) for it in models & calls.keys()]
        digests = [it["deployed_sha256"] for it in called]
        if draft["file_name"] not in included and any(it != draft["sha256"] for it in digests):
            found.append(
                draft | {"is_missing": None in digests, "is_outdated": any(_is_outdated(draft, it) for it in called)}
            )
    return found


def _is_outdated(draft: Json, called: Json) -> bool:
    """An engine before 1.9.0 knows no bases."""
    if "base_sha256" not in draft or called.get("deployed_draft_id") == draft["id"]:
        return False
    return called["deployed_sha256"] not in (None, draft["base_sha256"], draft["sha256"])


def check_with_drafts(page: ViewPage, files: list[Json]) -> tuple[list[Json], Json]:
    """Add the drafts of called models that were never deployed. Return all files, and their problems.

    The draft of a deployed model may be old or somebody's experiment, so only a person adds that.
    """
    body: Json = {"dry_run": True}
    if page.can_use(Feature.LINKED_MODELS):
        body |= {"problems_only": True, "dialect": "detect"}
    deadline = time.monotonic() + _SEARCH_SECONDS
    while True:
        preview = page.change("deploy_models", body=body | {"files": files})
        missing = [it for it in find_called_drafts(page, preview) if it["is_missing"]]
        if not missing or time.monotonic() > deadline:
            return files, preview
        files = add_drafts(page, files, missing)
