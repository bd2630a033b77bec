"""Offers the processes that have an MCP start event as tools. Each previews a start, which `apply_change` makes."""

# No postponed annotations: pydantic would look their names up in the server's module.
import json
import logging
import re
import zlib
from collections import Counter
from collections.abc import Callable, Collection, Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import partial
from itertools import islice
from typing import Any

from requests import Response

from flowplane_client.changes import Change
from flowplane_client.client import Client
from flowplane_client.errors import Conflict, FlowplaneError, NotFound

logger = logging.getLogger(__name__)

MAX_CLUSTERS = 20
MAX_TOOLS = 100
# An assistant that waits much longer for the list gives up on all tools.
LISTING_SECONDS = 10
# MCP allows longer names and dots, but some assistants refuse a whole list because of one such name.
_MAX_NAME_LENGTH = 64
_SERVING_PHASES = ("healthy", "updating", "degraded")


@dataclass
class OfferedTool:
    """One name, with the clusters that have it."""

    description: str
    clusters: list[str] = field(default_factory=list)


class ProcessTools:
    """Nothing is cached, so a call always previews what is deployed now."""

    def __init__(
        self, client: Client, keep: Callable[[str, Change], Any], clusters: Sequence[str], taken: Collection[str]
    ) -> None:
        """`keep` stores a preview. No tool gets a name that is `taken`. Without `clusters`, all awake ones count."""
        self._client = client
        self._keep = keep
        self._clusters = clusters
        self._taken = taken

    def list_all(self) -> dict[str, OfferedTool]:
        """Return the tools by their names. A cluster that cannot list its own in time is left out."""
        clusters = self._clusters or self._list_awake()
        threads = ThreadPoolExecutor(MAX_CLUSTERS)
        readings = {cluster: threads.submit(self._read_by_name, cluster) for cluster in clusters}
        wait(readings.values(), LISTING_SECONDS)
        threads.shutdown(wait=False, cancel_futures=True)
        offered: dict[str, OfferedTool] = {}
        for cluster, reading in readings.items():
            if not reading.done() or reading.cancelled():
                logger.warning("The processes of %s are not offered, because it has not answered in time.", cluster)
                continue
            for name, tool in reading.result().items():
                offered.setdefault(name, OfferedTool(_describe(tool))).clusters.append(cluster)
        if len(offered) > MAX_TOOLS:
            logger.warning("Only %d processes are offered. Choose clusters with --cluster.", MAX_TOOLS)
        return dict(islice(offered.items(), MAX_TOOLS))

    def _list_awake(self) -> list[str]:
        """Waking a cluster costs money, and an assistant lists its tools whenever it starts."""
        try:
            found = self._client.iterate("list_clusters")
            awake = [it["name"] for it in found if it["phase"] in _SERVING_PHASES and not it.get("is_asleep")]
        except FlowplaneError as error:
            logger.warning("No processes are offered. %s", error)
            return []
        if len(awake) > MAX_CLUSTERS:
            logger.warning("Only the processes of %d clusters are offered. Choose some with --cluster.", MAX_CLUSTERS)
        return awake[:MAX_CLUSTERS]

    def _read_by_name(self, cluster: str) -> dict[str, Any]:
        try:
            return self._read(self._client.find_cluster_id(cluster))
        except FlowplaneError as error:
            logger.warning("The processes of %s are not offered. %s", cluster, error)
            return {}

    def _read(self, cluster_id: str) -> dict[str, Any]:
        """Return a cluster's tools by their names. A name that is not unique gets a suffix from its start event."""
        tools = self._client.list_process_tools(cluster_id=cluster_id)["items"]
        names = [re.sub("[^A-Za-z0-9_-]", "_", it["name"])[:_MAX_NAME_LENGTH] for it in tools]
        counts = Counter([*names, *self._taken])
        return {
            name if counts[name] == 1 else _add_suffix(name, tool): tool
            for name, tool in zip(names, tools, strict=True)
        }

    def bind(self, name: str) -> Callable[..., Any]:
        """Return the function of one tool. Its signature is the arguments' schema."""

        def preview(*, cluster: str, variables: dict[str, Any] | None = None) -> Any:
            return self._preview(name, cluster, variables or {})

        return preview

    def _preview(self, name: str, cluster: str, variables: dict[str, Any]) -> Any:
        cluster_id = self._client.find_cluster_id(cluster)
        if (tool := self._read(cluster_id).get(name)) is None:
            raise NotFound(f"No process on {cluster} has this tool. A deployment may have replaced it: list the tools.")
        body = {"name": tool["message_name"], "variables": json.dumps(variables)}
        preview = {it: tool[it] for it in ("process_id", "version", "other_process_ids")}
        change = Change(preview | {"request": json.dumps(body)}, partial(self._start, cluster_id, tool, body))
        return self._keep(f"start {', '.join([tool['process_id'], *tool['other_process_ids']])} on {cluster}", change)

    def _start(self, cluster_id: str, tool: Any, body: dict[str, str]) -> Response:
        """A message starts the latest versions, which must still be those of the preview."""
        if tool not in self._read(cluster_id).values():
            raise Conflict("A deployment has changed this tool since its preview. Nothing was started. Preview again.")
        response = self._client.send("publish_message", cluster_id=cluster_id, body=body)
        if response.json()["instance_keys"] == []:
            raise Conflict("The tool's message has started no instance. Its process may have just been replaced.")
        return response


def _add_suffix(name: str, tool: Any) -> str:
    start_event = f"{tool['process_id']}/{tool['element_id']}"
    suffix = f"_{zlib.crc32(start_event.encode()):08x}"
    return name[: _MAX_NAME_LENGTH - len(suffix)] + suffix


def _describe(tool: Any) -> str:
    lines = [
        f"Preview starting the process {tool['process_id']}, with its inputs as `variables`. `apply_change` then "
        "starts it and returns the instance's key, without waiting for a result. The model's author describes it so:"
    ]
    for name, text in tool["properties"].items():
        if text.strip():
            lines.append(f"{name.replace('_', ' ').capitalize()}: {text}")
    return "\n".join(lines)
