"""Checks folders of any size in several requests, and joins the results. The console's script has the same rules."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

from flowplane_client.changes import encode_files
from flowplane_client.client import Client
from flowplane_client.errors import InvalidRequest

Json = dict[str, Any]

MODEL_SUFFIXES = (".bpmn", ".dmn", ".form", ".bpmn20.xml", ".dmn11.xml")
_CHECKED_SUFFIXES = (*MODEL_SUFFIXES, ".cmmn", ".cmmn10.xml", ".cmmn11.xml")
_MAX_FILE_BYTES = 4 * 2**20
# Even a busy cluster reads this much within a request's time.
_BATCH_BYTES = 2**20
_BATCH_FILES = 50


def make_report(client: Client, cluster_id: str, paths: Iterable[Path], dialect: str = "detect") -> Json:
    """Return the `files` with their problems, and the `skipped` ones. Nothing is deployed."""
    models, skipped = _find_files(paths)
    if not models:
        raise InvalidRequest(f"No file ends in {', '.join(MODEL_SUFFIXES)}.")
    too_large = [it for it in models if it.stat().st_size > _MAX_FILE_BYTES]
    checked: dict[tuple[str, str], Json] = {}
    for batch in _split([it for it in models if it not in too_large]):
        # A request's names must be short and differ. Only their endings matter.
        named = [(f"{index}{_find_suffix(it)}", it.read_bytes()) for index, it in enumerate(batch)]
        body = {"files": encode_files(named), "dialect": dialect, "separately": True}
        found = client.deploy_models(cluster_id=cluster_id, body=body, dry_run=True)["files"]
        for path, file in zip(batch, found, strict=True):
            file["name"] = path.as_posix()
            first = checked.setdefault((path.name, file["links"]["sha256"]), file)
            if first is not file:
                skipped.append({"name": file["name"], "reason": f"a copy of {first['name']}"})
    files = list(checked.values())
    _follow_links(files)
    problem = {"element_id": "", "code": "INVALID", "message": "The file is larger than 4 MiB: split the model."}
    files += [{"name": it.as_posix(), "errors": [problem], "warnings": []} for it in too_large]
    return {"files": [_describe(it) for it in files], "skipped": skipped}


def _find_suffix(path: Path) -> str:
    return next((it for it in _CHECKED_SUFFIXES if path.name.lower().endswith(it)), "")


def _find_files(paths: Iterable[Path]) -> tuple[list[Path], list[Json]]:
    models = []
    skipped = []
    for given in paths:
        if not given.is_dir():
            models.append(given)
            continue
        for path in sorted(_walk(given)):
            if not path.is_file():
                skipped.append({"name": path.as_posix(), "reason": "a link or a special file"})
            elif _find_suffix(path):
                models.append(path)
            else:
                skipped.append({"name": path.as_posix(), "reason": "not named like a model"})
    return list(dict.fromkeys(models)), skipped


def _walk(folder: Path) -> Iterator[Path]:
    """Yield all but the hidden files. A folder that cannot be read is an error, since the report would lack it."""
    for path in folder.iterdir():
        if path.name.startswith("."):
            continue
        if path.is_dir() and not path.is_symlink():
            yield from _walk(path)
        else:
            yield path


def _split(paths: list[Path]) -> list[list[Path]]:
    batches: list[list[Path]] = []
    room = 0
    for path in paths:
        size = path.stat().st_size
        if not batches or size > room or len(batches[-1]) == _BATCH_FILES:
            batches.append([])
            room = _BATCH_BYTES
        batches[-1].append(path)
        room -= size
    return batches


def _follow_links(files: list[Json]) -> None:
    """Add the problems that only all files together show."""
    owners: dict[str, Json] = {}
    for file in files:
        for name in file["links"]["defines"]:
            first = owners.setdefault(name, file)
            kind, _, model_id = name.partition(":")
            if first is not file and kind != "tagged":
                message = f"The {kind} '{model_id}' is also in {first['name']}: deploy only one, or change an id."
                file["warnings"].append({"element_id": "", "code": "DUPLICATE_ID", "message": message})
    for file in files:
        for need in file["links"]["needs"]:
            if need["name"] not in owners:
                file["errors" if need["is_error"] else "warnings"].append(need["problem"])


def _describe(file: Json) -> Json:
    status = "ready"
    if file["errors"]:
        status = "refused"
    elif file["warnings"]:
        status = "warnings"
    return {"name": file["name"], "status": status, "errors": file["errors"], "warnings": file["warnings"]}
