"""Uploads models, previews their deployment, and deploys them.

The files are workflow state, so between these steps they stay in the page, as hidden fields.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Sequence
from contextlib import suppress
from http import HTTPStatus
from uuid import UUID

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from common.errors import ControlPlaneError, InvalidRequest
from console.previews import FIELD
from console.workflows.diagrams.picture import ElementMark
from console.workflows.modelling import links, replays
from console.workflows.page import Json, ViewPage, find_item, read_key, view_page
from provisioning import policy, selectors
from provisioning.domain.releases import Feature
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.contract import ROUTES, max_length
from provisioning.workflows.earlier_releases import report_refusal
from provisioning.workflows.promotions import read_bundle
from tenants.roles import Permission

_ORIGIN = ("draft_id", "base_sha256", "source_cluster_id")


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def deploy(page: ViewPage) -> HttpResponse:
    """Preview the files. Only the button that has the preview's id deploys them."""
    request, route = page.request, ROUTES["deploy_models"]
    if request.method == "GET":
        has_endpoint = bool(page.cluster.row.endpoint_grpc)
        policy.enforce(
            policy.view_refusal(page.cluster.situation, has_endpoint=has_endpoint, since=route.since, lack=route.lack)
        )
    files = _read_kept(request)
    options = _read_options(page)
    refusal: ControlPlaneError | None = None
    try:
        if "files" in request.FILES:
            files = links.add_files(files, [it | _read_edited_origin(page) for it in _read_uploads(request, "files")])
            if "with_drafts" in request.POST and page.can_use(Feature.LINKED_MODELS):
                files, _ = links.check_with_drafts(page, files)
        elif chosen := request.POST.getlist("add_draft"):
            drafts = links.list_drafts(page)
            files = links.add_drafts(page, files, [find_item(drafts, it, "draft") for it in dict.fromkeys(chosen)])
        elif request.method == "GET" and "source" in request.GET:
            options = _read_promoted(page)
            files = options.pop("files")
        elif files and request.POST.get(FIELD):
            return render_deployed(page, page.change(route.id, body={"files": files, **options}))
        elif not files and request.method == "POST" and "remove" not in request.POST:
            refusal = InvalidRequest("Choose at least one file.")
    except OutcomeUnknown:
        refusal = OutcomeUnknown("The cluster did not confirm the deployment. Deploying the same files again is safe.")
    except ControlPlaneError as error:
        refusal = error
    return _render_preview(page, files, options, refusal)


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def replay(page: ViewPage) -> HttpResponse:
    """Preview the files again, with what recently ended instances would have done with them."""
    page.actor.require(Permission.VARIABLES_READ)
    if not (files := _read_kept(page.request)):
        return redirect(page.url("deploy"))
    return _render_preview(page, files, _read_options(page), None, wants_replay=True)


@require_POST
@view_page(Permission.MODELS_WRITE)
def check(page: ViewPage) -> HttpResponse:
    """Tell the editor what the preview of its file would object to."""
    try:
        _, preview = links.check_with_drafts(page, links.add_files([], _read_uploads(page.request, "files")))
    except ControlPlaneError as error:
        return JsonResponse({"detail": error.message}, status=error.http_status)
    own, *drafts = preview["files"]
    problems = [{"severity": "error", "message": it} for it in preview["errors"]]
    problems += [it | {"severity": "error"} for it in own["errors"]]
    for draft in drafts:
        problems += [{"severity": "error", "message": f"In {draft['name']}: {it['message']}"} for it in draft["errors"]]
    problems += [it | {"severity": "warning"} for it in own["warnings"]]
    return JsonResponse({"problems": problems, "drafts": [it["name"] for it in drafts]})


@require_GET
@view_page(Permission.WORKFLOWS_READ)
def unsupported_calls(page: ViewPage) -> HttpResponse:
    """List the operations of Camunda 7 that clients have called in vain."""
    return page.render("models/unsupported_calls", {"calls": page.query("unsupported-calls")["items"]})


@require_http_methods(["GET", "POST"])
@view_page(Permission.MODELS_WRITE)
def migration_report(page: ViewPage) -> HttpResponse:
    """Show the page, whose script posts a folder's files in parts and joins the results."""
    if page.request.method == "GET":
        policy.enforce(report_refusal(page.cluster))
        return page.render("models/migration_report", {"limits": links.LIMITS})
    try:
        files = links.add_files([], _read_uploads(page.request, "files"))
        body = {"files": files, "dry_run": True, "separately": True, **_read_options(page)}
        return JsonResponse(page.change("deploy_models", body=body))
    except ControlPlaneError as error:
        return JsonResponse({"detail": error.message}, status=error.http_status)


def render_deployed(page: ViewPage, deployed: Json) -> HttpResponse:
    """Offer to migrate each process that has running instances, with the renewals chosen in the preview."""
    posted = page.request.POST
    for model in deployed["items"]:
        if model["id"] in posted.getlist("migratable"):
            renewed = posted.getlist(f"renew-{model['id']}")
            query = {"process": model["id"], "definition_key": model["resource_key"], "renew": renewed}
            model["migration_url"] = page.url("repair_new", "migrate", **query)
    return page.render("models/deployed", deployed)


def _read_kept(request: HttpRequest) -> list[Json]:
    """Return the files of the last preview. Its script sends them as uploads, because text fields must be short."""
    pairs = zip(request.POST.getlist("name"), request.POST.getlist("content_base64"), strict=False)
    kept = [*({"name": name, "content_base64": content} for name, content in pairs), *_read_uploads(request, "kept")]
    for file in kept:
        file.update({name: value for name in _ORIGIN if (value := request.POST.get(f"{name}:{file['name']}"))})
    return [it for index, it in enumerate(kept) if str(index) != request.POST.get("remove")]


def _read_edited_origin(page: ViewPage) -> Json:
    """Return the draft and the base of a file that the editor has sent."""
    posted = page.request.POST
    if "with_drafts" not in posted:
        return {}
    return links.describe_origin(page, posted.get("draft"), posted.get("base_sha256"))


def _read_uploads(request: HttpRequest, field: str) -> list[Json]:
    return [{"name": it.name, "content_base64": b64encode(it.read()).decode()} for it in request.FILES.getlist(field)]


def _read_options(page: ViewPage) -> Json:
    """Files are read in the dialect that they were made for. Those of another cluster keep the one they had there."""
    default = "detect" if page.can_use(Feature.LINKED_MODELS) else ""
    dialect = page.request.POST.get("dialect", default)
    options = {"dialect": dialect, "note": " ".join(page.request.POST.get("note", "").split())}
    return {name: value for name, value in options.items() if value}


def _read_promoted(page: ViewPage) -> Json:
    """Return the files and the dialect of another cluster's version."""
    try:
        source_id = UUID(page.request.GET["source"])
    except ValueError:
        raise InvalidRequest("The URL names no cluster as its source. Check the link that led you here.") from None
    key = read_key(page.request.GET.get("resource", ""))
    body, _ = read_bundle(page.actor, selectors.cluster(page.actor, source_id), key, page.cluster)
    return body


def _render_preview(
    page: ViewPage, files: list[Json], options: Json, refusal: ControlPlaneError | None, *, wants_replay: bool = False
) -> HttpResponse:
    preview: Json = {}
    # A second wait for a silent cluster would outlast the request's transaction.
    if files and not (refusal and refusal.http_status >= HTTPStatus.INTERNAL_SERVER_ERROR):
        try:
            preview = page.change("deploy_models", body={"files": files, "dry_run": True, **options})
        except ControlPlaneError as error:
            refusal = refusal or error
    shown = [it | found for it, found in zip(files, preview["files"], strict=True)] if preview else files
    models = [it for file in shown for it in file.get("models", ())]
    for model in models:
        model["renewed"] = page.request.POST.getlist(f"renew-{model['id']}")
    called_drafts = []
    # A deployment works without the view, which has the drafts.
    with suppress(ControlPlaneError):
        called_drafts = links.find_called_drafts(page, preview)
    offers_replay = bool(preview) and preview["is_valid"] and replays.can_replay(page, models)
    replayed = replays.run_replay(page, files, options, models) if offers_replay and wants_replay else {}
    draw_files(shown if preview else [], replayed.get("findings", ()))
    context = {
        "offers_replay": offers_replay,
        "replay": replayed,
        "max_replayed": replays.MAX_INSTANCES,
        "options": options,
        "origins": {f"{name}:{it['name']}": it[name] for it in files for name in _ORIGIN if name in it},
        "undoes_later_work": any(
            it["code"] == "UNDOES_LATER_WORK" for file in shown for it in file.get("warnings", ())
        ),
        "max_note_length": max_length("NewDeployment", "note"),
        "called_drafts": called_drafts,
        "files": shown,
        "preview": preview,
        "new_count": sum(it["version"] != it["latest_version"] for it in models),
        "warning_count": sum(len(it.get("warnings", ())) for it in shown),
        "refusal": refusal,
        "limits": links.LIMITS,
        "too_much": links.TOO_MUCH,
    }
    return page.render("models/deploy", context, refusal.http_status if refusal else HTTPStatus.OK)


def draw_files(files: list[Json], findings: Sequence[Json] = ()) -> None:
    """Give the files of a preview their pictures, which also mark the findings of a replay."""
    for number, file in enumerate(files, 1):
        _draw(file, number, findings)


def _draw(file: Json, number: int, findings: Sequence[Json]) -> None:
    """Give each process its picture, whose marks lead to their lines. An error hides a warning, and that a change."""
    problems = [(kind, it) for kind in ("warning", "error") for it in reversed(file[f"{kind}s"])]
    for index, (_, problem) in enumerate(problems):
        problem["anchor"] = f"problem-{number}-{index}"
    for index, model in enumerate(file["models"]):
        changes = [(it["change"], it) for it in model["changes"] if it["change"] != "removed"]
        for line, (_, change) in enumerate(changes):
            change["anchor"] = f"change-{number}-{index}-{line}"
        found = replays.list_placed(findings, model["id"])
        if model["diagram"] and (problems or found or model["version"] != model["latest_version"]):
            marked = [(kind, it) for kind, it in (*changes, *problems) if it["element_id"]]
            marks = {it["element_id"]: ElementMark(kind, it.get("message", "")) for kind, it in marked}
            links = {it["element_id"]: f"#{it['anchor']}" for _, it in marked}
            model["picture"] = replays.draw_findings(model["diagram"], found, marks, links)
            model["picture_id"] = f"picture-{number}-{index}"
