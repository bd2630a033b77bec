"""Previewed changes, for the command line and the MCP server. Each is tied to what its preview has shown."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import Any

from requests import Response

from flowplane_client.client import Client
from flowplane_client.errors import Conflict, InvalidRequest


@dataclass(frozen=True)
class Change:
    """A dry run's result, and the request that makes the change."""

    preview: dict[str, Any]
    send: Callable[[], Response]


def preview_call(client: Client, operation: str, **arguments: Any) -> Change:
    """Preview any operation that has a dry run."""
    return Change(client.call(operation, dry_run=True, **arguments), partial(client.send, operation, **arguments))


def preview_cluster_change(client: Client, operation: str, cluster: dict[str, Any], **arguments: Any) -> Change:
    """Preview a change that is refused if the cluster has changed since it was read."""
    etag = f'"{cluster["spec_generation"]}"'
    change = preview_call(client, operation, cluster_id=cluster["id"], if_match=etag, **arguments)
    change.preview["cluster"] = {name: cluster[name] for name in ("id", "name", "stage")}
    return change


def preview_deployment(
    client: Client, cluster_id: str, files: Iterable[tuple[str, bytes]], dialect: str = "detect"
) -> Change:
    """Preview a deployment that is refused if another one comes first. Raises `InvalidRequest` for invalid files."""
    body: dict[str, Any] = {"files": encode_files(files)}
    try:
        preview = client.deploy_models(cluster_id=cluster_id, body=body | {"dialect": dialect}, dry_run=True)
    except (Conflict, InvalidRequest) as error:
        # Engines before 1.8.0 refuse the member, and have only one dialect.
        if dialect != "detect" or "dialect" not in str(error.problem):
            raise
        preview = client.deploy_models(cluster_id=cluster_id, body=body, dry_run=True)
    else:
        # Other files mean the same without the member, and then also deploy during an upgrade.
        if any(model.get("is_camunda7") for file in preview["files"] for model in file["models"]):
            body["dialect"] = dialect
    if not preview["is_valid"]:
        found = [*preview["errors"], *list_findings(preview, "errors")]
        raise InvalidRequest("Nothing was deployed.", {"errors": {"files": found}})
    for file in preview["files"]:
        for model in file["models"]:
            del model["diagram"]
    body["preview_id"] = preview.pop("preview_id")
    return Change(preview, partial(client.send, "deploy_models", cluster_id=cluster_id, body=body))


def encode_files(files: Iterable[tuple[str, bytes]]) -> list[dict[str, str]]:
    """Return names and contents as a deployment's `files`."""
    return [{"name": name, "content_base64": b64encode(content).decode()} for name, content in files]


def list_findings(preview: dict[str, Any], kind: str) -> list[str]:
    """Return a deployment's `errors` or `warnings`, each with its file and element."""
    return [
        ": ".join(filter(None, (file["name"], each["element_id"], each["message"])))
        for file in preview["files"]
        for each in file[kind]
    ]


def preview_retry(client: Client, cluster_id: str, **filters: Any) -> Change:
    """Preview a retry of incidents, which takes only the instances that were counted."""
    return preview_repair(client, cluster_id, {"type": "retry"}, **{"state": "incident", **filters})


def preview_repair(client: Client, cluster_id: str, action: dict[str, Any], **filters: Any) -> Change:
    """Preview any batch operation, which takes only the instances that were counted."""
    # An empty value goes to the server, which refuses it. Dropping it would widen the selection.
    given = {name: value for name, value in filters.items() if value is not None}
    body = {"action": action, "filter": given}
    preview = client.start_repair(cluster_id=cluster_id, body=body, dry_run=True)
    body |= {"preview_id": preview.pop("preview_id"), "max_instances": preview["instance_count"]}
    return Change(preview, partial(client.send, "start_repair", cluster_id=cluster_id, body=body))
