"""A stand-in for kwok and the volume provisioner, which need minutes to compile. It serves a few clusters.

This is a standalone script that uses only the standard library. It keeps every node ready, gives each claim a volume,
reports each scheduled pod as running, and ends the pods that are being deleted.
"""

from __future__ import annotations

import ipaddress
import json
import ssl
import sys
import time
import traceback
import urllib.error
import urllib.request
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

POLL_SECONDS = 0.3
# The controller manager takes a node for lost after 50 s without a heartbeat.
HEARTBEAT_SECONDS = 10
POD_CONDITIONS = ("Initialized", "ContainersReady", "Ready")

Object = dict[str, Any]


class StandIn:
    """Does for the API server at `server` what kubelets and a storage driver would."""

    def __init__(self, server: str, pki: Path, network: str) -> None:
        tls = ssl.create_default_context(cafile=pki / "ca.crt")
        tls.load_cert_chain(pki / "admin.crt", pki / "admin.key")
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=tls)
        )
        self._server = server
        self._addresses = iter(ipaddress.ip_network(network, strict=False).hosts())
        self._heartbeats: dict[str, float] = {}

    def act(self) -> None:
        """Bring nodes, claims and pods up to date."""
        for node in self._request("GET", "nodes")["items"]:
            self._send_heartbeat(node["metadata"]["name"])
        for claim in self._request("GET", "persistentvolumeclaims")["items"]:
            if "volumeName" not in claim["spec"]:
                self._create_volume(claim)
        for volume in self._request("GET", "persistentvolumes")["items"]:
            if volume["status"].get("phase") == "Released":
                self._request("DELETE", f"persistentvolumes/{volume['metadata']['name']}")
        for pod in self._request("GET", "pods")["items"]:
            path = f"namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}"
            if "deletionTimestamp" in pod["metadata"]:
                self._request("DELETE", f"{path}?gracePeriodSeconds=0")
            elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
                self._request("PATCH", f"{path}/status", {"status": self._describe_running(pod)})

    def _send_heartbeat(self, name: str) -> None:
        if time.monotonic() < self._heartbeats.get(name, 0):
            return
        ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": _format_now()}
        self._request("PATCH", f"nodes/{name}/status", {"status": {"conditions": [ready]}})
        self._heartbeats[name] = time.monotonic() + HEARTBEAT_SECONDS

    def _create_volume(self, claim: Object) -> None:
        metadata = claim["metadata"]
        name = f"pvc-{metadata['uid']}"
        spec = {
            "accessModes": claim["spec"]["accessModes"],
            "capacity": claim["spec"]["resources"]["requests"],
            "claimRef": {key: metadata[key] for key in ("namespace", "name", "uid")},
            "hostPath": {"path": f"/nonexistent/{name}"},
            "storageClassName": claim["spec"].get("storageClassName"),
        }
        self._request("POST", "persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def _describe_running(self, pod: Object) -> Object:
        now = _format_now()
        address = str(next(self._addresses))
        running = {"ready": True, "started": True, "restartCount": 0, "state": {"running": {"startedAt": now}}}
        return {
            "phase": "Running",
            "podIP": address,
            "podIPs": [{"ip": address}],
            "startTime": now,
            "conditions": [{"type": name, "status": "True", "lastTransitionTime": now} for name in POD_CONDITIONS],
            "containerStatuses": [
                {"name": container["name"], "image": container["image"], "imageID": "", **running}
                for container in pod["spec"]["containers"]
            ],
        }

    def _request(self, method: str, path: str, body: Object | None = None) -> Any:
        content_type = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        data = None if body is None else json.dumps(body).encode()
        url = self._server + (path if path.startswith("/") else f"/api/v1/{path}")
        request = urllib.request.Request(url, data, {"Content-Type": content_type}, method=method)
        try:
            with self._opener.open(request, timeout=30) as response:
                return json.load(response)
        except urllib.error.HTTPError as error:
            error.close()
            # The object has changed since it was listed, and the next round sees that.
            if method != "GET" and error.code in (404, 409):
                return None
            raise


def _format_now() -> str:
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"


def main(server: str, pki: str, network: str) -> None:
    """Act until the testbed ends. Failed requests go to the log, because the API server may be restarting."""
    stand_in = StandIn(server, Path(pki), network)
    while True:
        try:
            stand_in.act()
        except OSError:
            traceback.print_exc()
        time.sleep(POLL_SECONDS)


if __name__ == "__main__":
    main(*sys.argv[1:])
