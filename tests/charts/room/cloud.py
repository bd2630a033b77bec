"""A cloud's machines and disks for a control plane without kubelets. Disks are zonal, and take a machine's slots."""

from __future__ import annotations

import threading
import traceback

from tools.testbed.plane import SIMULATED_NETWORK, Plane
from tools.testbed.simulated import ZONE_LABEL
from tools.testbed.stand_in import POLL_SECONDS, Object, StandIn

DRIVER = "disk.cloud.test"
# Its volumes are retained, as the manual recommends.
DISKS = "disks"
# The test has bound these volumes itself. There can be thousands, so the cloud does not read them.
PREPARED = "prepared"


def describe_disk(name: str, zone: str, claim: Object, storage_class: str) -> Object:
    """Return a PersistentVolume for a claim. Without a zone, every machine can attach it."""
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": claim["spec"]["resources"]["requests"],
        "claimRef": {key: claim["metadata"].get(key) for key in ("namespace", "name", "uid")},
        "csi": {"driver": DRIVER, "volumeHandle": name},
        "persistentVolumeReclaimPolicy": "Retain",
        "storageClassName": storage_class,
    }
    if zone:
        term = {"matchExpressions": [{"key": ZONE_LABEL, "operator": "In", "values": [zone]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    return {"metadata": {"name": name}, "spec": spec}


class Cloud(StandIn):
    """Creates a disk where the scheduler has chosen a machine, and attaches it while a pod there has it."""

    def __init__(self, plane: Plane) -> None:
        super().__init__(plane.server, plane.pki, SIMULATED_NETWORK)
        self.stopped = threading.Event()
        self._volume_names: dict[tuple[str, str], str] = {}

    def run(self) -> None:
        while not self.stopped.wait(POLL_SECONDS):
            try:
                self.act()
                self._attach_disks()
            except OSError:
                traceback.print_exc()

    def _request(self, method, path, body=None):
        if method != "GET" or path not in ("persistentvolumes", "persistentvolumeclaims"):
            return super()._request(method, path, body)
        items = super()._request(method, f"{path}?labelSelector=!{PREPARED}")["items"]
        return {"items": [it for it in items if it["spec"].get("persistentVolumeReclaimPolicy") != "Retain"]}

    def _create_volume(self, claim: Object) -> None:
        machine = claim["metadata"].get("annotations", {}).get("volume.kubernetes.io/selected-node")
        if machine:
            zone = self._request("GET", f"nodes/{machine}")["metadata"]["labels"].get(ZONE_LABEL, "")
            disk = describe_disk(f"pvc-{claim['metadata']['uid']}", zone, claim, claim["spec"]["storageClassName"])
            disk["metadata"]["annotations"] = {"pv.kubernetes.io/provisioned-by": DRIVER}
            self._request("POST", "persistentvolumes", disk)

    def _attach_disks(self) -> None:
        needed = {}
        for pod in self._request("GET", "pods")["items"]:
            machine = pod["spec"].get("nodeName")
            for volume in pod["spec"].get("volumes", ()):
                if machine and "persistentVolumeClaim" in volume:
                    name = self._find_volume(pod, volume["persistentVolumeClaim"]["claimName"])
                    source = {"persistentVolumeName": name}
                    needed[f"{name}-{machine}"] = {"attacher": DRIVER, "nodeName": machine, "source": source}
        attached = {it["metadata"]["name"] for it in self._request_attachments("GET", "")["items"]}
        for name in attached - needed.keys():
            self._request_attachments("DELETE", f"/{name}")
        for name in needed.keys() - attached:
            self._request_attachments("POST", "", {"metadata": {"name": name}, "spec": needed[name]})

    def _find_volume(self, pod: Object, claim: str) -> str:
        key = pod["metadata"]["uid"], claim
        if key not in self._volume_names:
            path = f"namespaces/{pod['metadata']['namespace']}/persistentvolumeclaims/{claim}"
            self._volume_names[key] = self._request("GET", path)["spec"]["volumeName"]
        return self._volume_names[key]

    def _request_attachments(self, method, path, body=None):
        return super()._request(method, f"/apis/storage.k8s.io/v1/volumeattachments{path}", body)
