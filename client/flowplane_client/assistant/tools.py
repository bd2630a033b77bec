"""The tools. Each public method is one: its docstring is the description, and its signature the arguments' schema."""

# No postponed annotations: pydantic would look their names up in the server's module.
import json
import secrets
import time
from functools import partial
from typing import Any, Literal

from flowplane_client import changes
from flowplane_client.client import Client
from flowplane_client.errors import Conflict, InvalidRequest, WaitEnded

PAGE_SIZE = 20
PREVIEW_SECONDS = 600
MAX_PREVIEWS = 20
# Assistants commonly give up on a tool after a minute.
WAIT_SECONDS = 30


class ReadingTools:
    """The default tools."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def _read(self, operation: str, cluster: str, **parameters: Any) -> Any:
        return self._client.call(operation, cluster_id=self._client.find_cluster_id(cluster), **parameters)

    def list_clusters(self, *, cursor: str | None = None) -> Any:
        """List the organization's clusters. Each is one workflow engine."""
        page = self._client.list_clusters(cursor=cursor)
        names = ("id", "name", "stage", "phase", "region", "plan_type", "release")
        return page | {"items": [{name: each[name] for name in names} for each in page["items"]]}

    def get_cluster(self, *, cluster: str) -> Any:
        """Read a cluster's settings and health, and the progress of its three latest operations."""
        found = self._read("get_cluster", cluster)
        return found | {"operations": self._read("list_cluster_operations", found["id"], limit=3)["items"]}

    def list_processes(self, *, cluster: str, cursor: str | None = None) -> Any:
        """List the deployed processes, with their numbers of open instances and incidents."""
        return self._read("list_processes", cluster, limit=PAGE_SIZE, cursor=cursor)

    def list_problems(self, *, cluster: str, cursor: str | None = None) -> Any:
        """List what is stuck, why, and what to do, the most urgent first."""
        return self._read("list_stalls", cluster, limit=PAGE_SIZE, cursor=cursor)

    def search_instances(
        self,
        *,
        cluster: str,
        process_id: str | None = None,
        state: Literal["active", "completed", "canceled", "incident", "stuck"] | None = None,
        problem_id: str | None = None,
        business_key: str | None = None,
        cursor: str | None = None,
    ) -> Any:
        """List the process instances that match all given filters, newest first."""
        filters = {"process": process_id, "state": state, "stall": problem_id, "business_key": business_key}
        return self._read("list_instances", cluster, limit=PAGE_SIZE, cursor=cursor, **filters)

    def get_instance(self, *, cluster: str, instance_key: str) -> Any:
        """Read an instance's steps, what it waits for, and its incidents. Long lists have only their first entries."""
        return self._read("get_instance", cluster, instance_key=instance_key)

    def list_backups(self, *, cluster: str, cursor: str | None = None) -> Any:
        """List a cluster's backups, newest first."""
        return self._read("list_cluster_backups", cluster, limit=PAGE_SIZE, cursor=cursor)

    def get_usage(self, *, month: str | None = None) -> Any:
        """Read the cost of a month (YYYY-MM) or of the running one, in the currency's minor unit and without tax."""
        usage = self._client.get_usage(month=month)
        for items, details in (("lines", "usage"), ("resources", "days")):
            for each in usage[items]:
                del each[details]
        return usage


class Previews:
    """The changes that were previewed, and not yet made."""

    def __init__(self) -> None:
        self._kept: dict[str, tuple[float, str, changes.Change]] = {}

    def keep(self, summary: str, change: changes.Change) -> Any:
        """Store a change, and return the result of the tool that has previewed it."""
        change_id = secrets.token_hex(8)
        self._kept[change_id] = (time.time() + PREVIEW_SECONDS, summary, change)
        for oldest in list(self._kept)[:-MAX_PREVIEWS]:
            self._kept.pop(oldest, None)
        return {"change_id": change_id, "summary": summary, "preview": change.preview}

    def take(self, change_id: str, summary: str) -> changes.Change:
        """Return a change, once. Raises `InvalidRequest`."""
        expires_at, expected, change = self._kept.pop(change_id, (0, "", None))
        if change is None or time.time() > expires_at or summary != expected:
            raise InvalidRequest("No unused preview has this id and summary. This call changed nothing. Preview again.")
        return change


class ChangingTools:
    """The tools of `--allow-changes`. Only `apply_change` changes anything, and only what a preview has stored."""

    def __init__(self, client: Client, previews: Previews) -> None:
        self._client = client
        self._previews = previews

    def preview_cluster_change(self, *, cluster: str, action: Literal["suspend", "resume", "back_up"]) -> Any:
        """Preview suspending, resuming or backing up a cluster."""
        found = self._client.get_cluster(cluster_id=self._client.find_cluster_id(cluster))
        change = changes.preview_cluster_change(self._client, f"{action}_cluster", found)
        return self._previews.keep(f"{action} {found['name']} ({found['stage']})", change)

    def preview_deployment(self, *, cluster: str, files: dict[str, str]) -> Any:
        """Check BPMN, DMN or form files, and preview deploying them. `files` maps each file's name to its text."""
        contents = [(name, text.encode()) for name, text in files.items()]
        change = changes.preview_deployment(self._client, self._client.find_cluster_id(cluster), contents)
        return self._previews.keep(f"deploy {', '.join(files)} to {cluster}", change)

    def preview_start(
        self, *, cluster: str, process_id: str, variables: dict[str, Any] | None = None, business_key: str | None = None
    ) -> Any:
        """Preview starting an instance of a process's latest version."""
        cluster_id = self._client.find_cluster_id(cluster)
        process = self._client.get_process(cluster_id=cluster_id, process_id=process_id)
        body = {"definition_key": process["definition_key"], "variables": json.dumps(variables or {})}
        body |= {"business_key": business_key} if business_key else {}
        send = partial(self._client.send, "start_instance", cluster_id=cluster_id, body=body)
        preview = {"name": process["name"], "version": process["version"], "request": json.dumps(body)}
        return self._previews.keep(f"start {process_id} on {cluster}", changes.Change(preview, send))

    def preview_retry(
        self,
        *,
        cluster: str,
        max_instances: int,
        problem_id: str | None = None,
        process_id: str | None = None,
        instance_keys: list[str] | None = None,
    ) -> Any:
        """Preview retrying the instances that have an incident. It is refused if more than `max_instances` match."""
        filters = {"stall": problem_id, "process": process_id, "key": instance_keys}
        change = changes.preview_retry(self._client, self._client.find_cluster_id(cluster), **filters)
        if not 0 < (count := change.preview["instance_count"]) <= max_instances:
            raise Conflict(f"Matching instances: {count}. A retry needs at least 1, and at most `max_instances`.")
        return self._previews.keep(f"retry {count} of the instances on {cluster}", change)

    def apply_change(self, *, change_id: str, summary: str) -> Any:
        """Make a previewed change, once and within ten minutes. First show its preview to the user, who has to agree.

        Repeat the preview's `summary` exactly, so that the user sees what this call does.
        """
        change = self._previews.take(change_id, summary)
        try:
            return self._client.wait(change.send(), timeout=WAIT_SECONDS)
        except WaitEnded:
            return {"state": "running", "next": "Do not repeat it. Follow it with get_cluster or list_problems."}


def list_tools(group: type) -> list[str]:
    """Return the names of a class's tools."""
    return [name for name in vars(group) if not name.startswith("_")]
