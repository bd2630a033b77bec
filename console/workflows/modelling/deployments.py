"""Uploads models, previews their deployment, and deploys them.

The files are workflow state, so between these steps they stay in the page, as hidden fields.
"""

from __future__ import annotations

from base64 import b64encode
from http import HTTPStatus

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_http_methods

from common.errors import ControlPlaneError, InvalidRequest
from console.workflows.diagrams.picture import ElementMark, draw_picture
from console.workflows.page import Json, ViewPage, view_page
from provisioning import policy
from provisioning.errors import OutcomeUnknown
from provisioning.workflows.contract import ROUTES, members_of
from tenants.roles import Permission

_LIMITS = members_of("NewDeployment")["files"]
_TOO_MUCH = (
    f"A deployment can have at most {_LIMITS['maxItems']} files and {_LIMITS['max_bytes'] // 2**20} MB. "
    "Choose fewer or smaller files."
)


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
    refusal: ControlPlaneError | None = None
    try:
        if "files" in request.FILES:
            files = _add_uploads(request, files)
        elif files and (preview_id := request.POST.get("preview_id")):
            deployed = page.change(route.id, body={"files": files, "preview_id": preview_id})
            return _render_deployed(page, deployed)
        elif not files and request.method == "POST" and "remove" not in request.POST:
            refusal = InvalidRequest("Choose at least one file.")
    except OutcomeUnknown:
        refusal = OutcomeUnknown("The cluster did not confirm the deployment. Deploying the same files again is safe.")
    except ControlPlaneError as error:
        refusal = error
    return _render_preview(page, files, refusal)


def _render_deployed(page: ViewPage, deployed: Json) -> HttpResponse:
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
    return [it for index, it in enumerate(kept) if str(index) != request.POST.get("remove")]


def _read_uploads(request: HttpRequest, field: str) -> list[Json]:
    return [{"name": it.name, "content_base64": b64encode(it.read()).decode()} for it in request.FILES.getlist(field)]


def _add_uploads(request: HttpRequest, kept: list[Json]) -> list[Json]:
    """An upload replaces the kept file of its name. Raises `InvalidRequest`."""
    uploads = _read_uploads(request, "files")
    names = {it["name"] for it in uploads}
    files = [*(it for it in kept if it["name"] not in names), *uploads]
    size = sum(len(it["content_base64"].rstrip("=")) * 3 // 4 for it in files)
    if len(files) > _LIMITS["maxItems"] or size > _LIMITS["max_bytes"]:
        raise InvalidRequest(_TOO_MUCH)
    return files


def _render_preview(page: ViewPage, files: list[Json], refusal: ControlPlaneError | None) -> HttpResponse:
    preview: Json = {}
    # A second wait for a silent cluster would outlast the request's transaction.
    if files and not (refusal and refusal.http_status >= HTTPStatus.INTERNAL_SERVER_ERROR):
        try:
            preview = page.change("deploy_models", body={"files": files, "dry_run": True})
        except ControlPlaneError as error:
            refusal = refusal or error
    shown = [it | found for it, found in zip(files, preview["files"], strict=True)] if preview else files
    for number, file in enumerate(shown if preview else (), 1):
        _draw(file, number)
    models = [it for file in shown for it in file.get("models", ())]
    context = {
        "files": shown,
        "preview": preview,
        "new_count": sum(it["version"] != it["latest_version"] for it in models),
        "warning_count": sum(len(it.get("warnings", ())) for it in shown),
        "refusal": refusal,
        "limits": _LIMITS,
        "too_much": _TOO_MUCH,
    }
    return page.render("models/deploy", context, refusal.http_status if refusal else HTTPStatus.OK)


def _draw(file: Json, number: int) -> None:
    """Give each process its picture, whose marks lead to their lines. An error hides a warning, and that a change."""
    problems = [(kind, it) for kind in ("warning", "error") for it in reversed(file[f"{kind}s"])]
    for index, (_, problem) in enumerate(problems):
        problem["anchor"] = f"problem-{number}-{index}"
    for index, model in enumerate(file["models"]):
        changes = [(it["change"], it) for it in model["changes"] if it["change"] != "removed"]
        for line, (_, change) in enumerate(changes):
            change["anchor"] = f"change-{number}-{index}-{line}"
        if model["diagram"] and (problems or model["version"] != model["latest_version"]):
            marked = [(kind, it) for kind, it in (*changes, *problems) if it["element_id"]]
            marks = {it["element_id"]: ElementMark(kind, it.get("message", "")) for kind, it in marked}
            links = {it["element_id"]: f"#{it['anchor']}" for _, it in marked}
            model["picture"] = draw_picture(model["diagram"], marks=marks, links=links)
            model["picture_id"] = f"picture-{number}-{index}"
