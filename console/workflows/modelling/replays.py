"""The replay in a deployment's preview: what recently ended instances would have done with its files."""

from __future__ import annotations

from base64 import b64decode
from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from common.errors import ControlPlaneError
from console.workflows.diagrams.picture import ElementMark, Picture, draw_picture
from console.workflows.page import Json, ViewPage
from provisioning.domain.releases import is_at_least
from provisioning.workflows.contract import ROUTES, members_of
from tenants.roles import Permission

_ROUTE = ROUTES["replay_instances"]
MAX_INSTANCES = members_of(_ROUTE.body)["limit"]["maximum"]
_MAX_BYTES = members_of(_ROUTE.body)["files"]["max_bytes"]
# Each costs two more questions to the cluster.
_MAX_OTHER_PICTURES = 3


class _Look(NamedTuple):
    """How the page shows a verdict. `state` is the class of its shape in a list, and `mark` its kind in a picture."""

    label: str
    state: str
    mark: str = ""


_LOOKS = {
    "same_path": _Look("Same path", "done"),
    "other_path": _Look("Another path", "waits", "rerouted"),
    "new_incident": _Look("New incident", "stops", "error"),
    "cannot_tell": _Look("Cannot tell", "", "unknown"),
}


def can_replay(page: ViewPage, models: list[Json]) -> bool:
    """Return whether the reader may replay, the engine can, and a deployed process or decision would change."""
    has_change = any(it["kind"] != "form" and it["latest_version"] not in (None, it["version"]) for it in models)
    is_supported = is_at_least(page.cluster.situation.release, _ROUTE.since)
    return has_change and is_supported and Permission.VARIABLES_READ in page.actor.permissions


def run_replay(page: ViewPage, files: list[Json], options: Json, models: list[Json]) -> Json:
    """Return what the page shows of a replay. A refusal becomes its `problem`, so that the preview stays usable."""
    if sum(len(b64decode(it["content_base64"])) for it in files) > _MAX_BYTES:
        return {"problem": f"A replay takes at most {_MAX_BYTES >> 20} MB of files. You can still deploy them."}
    body: Json = {"files": [{"name": it["name"], "content_base64": it["content_base64"]} for it in files]}
    if "dialect" in options:
        body["dialect"] = options["dialect"]
    try:
        replay = page.accept(page.change(_ROUTE.id, body=body))
    except ControlPlaneError as error:
        return {"problem": error.message}
    findings = replay["findings"]
    for number, finding in enumerate(findings, 1):
        finding["anchor"] = f"finding-{number}"
        finding["look"] = _LOOKS[finding["verdict"]]
    listed_count = sum(it["count"] for it in findings)
    return replay | {
        "counts": [(look, replay[f"{verdict}_count"]) for verdict, look in _LOOKS.items()],
        "unlisted_count": replay["instance_count"] - replay["same_path_count"] - listed_count,
        "other_processes": _draw_other_processes(page, findings, models),
    }


def list_placed(findings: Sequence[Json], process_id: str) -> list[Json]:
    """Return the findings at the elements of one process."""
    return [it for it in findings if it["process_id"] == process_id and it["element_id"]]


def draw_findings(
    diagram: Json, findings: list[Json], marks: Mapping[str, ElementMark], links: Mapping[str, str]
) -> Picture | None:
    """Return a picture with some marks and links. Findings replace those of their shapes, the most serious first."""
    marks, links = dict(marks), dict(links)
    for shape in diagram["shapes"]:
        own = [it for it in findings if it["element_id"] in (shape["id"], *shape["hidden_ids"])]
        if not own:
            continue
        counts: Counter[str] = Counter()
        for finding in own:
            counts[finding["look"].label] += finding["count"]
        lines = [f"{label}: {count:,}" for label, count in counts.items()]
        # A longer badge would reach beneath the next shape.
        other_count = counts.total() - counts[own[0]["look"].label]
        badge = f"{lines[0]}, others: {other_count:,}" if other_count else lines[0]
        marks[shape["id"]] = ElementMark(own[0]["look"].mark, note="\n".join(lines), badge=badge)
        links[shape["id"]] = f"#{own[0]['anchor']}"
    return draw_picture(diagram, marks=marks, links=links)


def _draw_other_processes(page: ViewPage, findings: list[Json], models: list[Json]) -> list[Json]:
    """Draw the deployed processes that have findings, such as one that calls a changed decision."""
    own_ids = {it["id"] for it in models if it["kind"] == "process"}
    other_ids = dict.fromkeys(
        it["process_id"] for it in findings if it["element_id"] and it["process_id"] not in own_ids
    )
    processes = []
    # The list has every finding, so the page can do without these pictures.
    with suppress(ControlPlaneError):
        for number, process_id in enumerate(list(other_ids)[:_MAX_OTHER_PICTURES], 1):
            process = page.query("processes", process_id)
            diagram = page.query("definitions", process["definition_key"], "diagram")
            picture = draw_findings(diagram, list_placed(findings, process_id), {}, {})
            processes.append(process | {"picture": picture, "picture_id": f"replayed-{number}"})
    return processes
