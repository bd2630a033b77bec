"""The real node: containerd, runc, the pod network, kubelet, Services, NetworkPolicies, DNS and the edge."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

from embedded.processes import run, stop
from embedded.setup import CHECKOUT
from tools.testbed import images
from tools.testbed.bed import NODE_ADDRESS
from tools.testbed.build import CNI_FOLDER
from tools.testbed.control import NODE, apply_manifest
from tools.testbed.plane import POD_NETWORK, format_flags
from tools.testbed.steps import step, wait_until

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from tools.testbed.bed import Bed
    from tools.testbed.plane import Plane

NODE_POD_NETWORK = "10.244.0.0/24"
EDGE_CONFIGURATION = CHECKOUT / "charts" / "flowplane" / "files" / "edge.cfg"
# By default, a kubelet renews the files of Secrets and ConfigMaps only once a minute, which slows most tests down.
FAST_TIMING = {"nodeStatusUpdateFrequency": "5s", "syncFrequency": "10s"}
RESOLVER_OPTIONS = "options timeout:2 attempts:3"
# These plugins are not used, and each logs long warnings about missing support.
DISABLED_PLUGINS = (
    *(f"io.containerd.snapshotter.v1.{name}" for name in ("btrfs", "zfs", "devmapper", "erofs", "blockfile")),
    "io.containerd.differ.v1.erofs",
    "io.containerd.mount-handler.v1.erofs",
    "io.containerd.tracing.processor.v1.otlp",
)
CONTAINERD = """\
version = 3
root = "{folder}/root"
state = "{folder}/state"
disabled_plugins = {unused}
[grpc]
  address = "{socket}"
[plugins.'io.containerd.cri.v1.images']
  snapshotter = "overlayfs"
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "{pause}"
[plugins.'io.containerd.cri.v1.runtime']
  # Root on a small machine may lack CAP_SYS_RESOURCE; without this every pod fails there.
  restrict_oom_score_adj = true
[plugins.'io.containerd.cri.v1.runtime'.containerd]
  default_runtime_name = "runc"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
  BinaryName = "runc"
  SystemdCgroup = false
[plugins.'io.containerd.cri.v1.runtime'.cni]
  bin_dirs = ["{plugins}"]
  conf_dir = "{network}"
[plugins.'io.containerd.internal.v1.opt']
  path = "{folder}/opt"
[plugins.'io.containerd.nri.v1.nri']
  disable = true
"""


def start_runtime(plane: Plane, archives: Sequence[Path]) -> None:
    """Start containerd and import the images. Needs no control plane."""
    with step("containerd is ready"):
        _start_containerd(plane)
    with step("images imported"):
        import_images(plane, archives)


def start(bed: Bed, plane: Plane) -> None:
    """Start the node on its running containerd, and wait until pods run, DNS resolves and the edge is ready."""
    with step("node ready"):
        _start_kubelet(bed, plane)
        _start_kube_proxy(plane)
        _start_network_policies(plane)
        plane.wait_for("the node registers", "get", "node", NODE, seconds=60)
        plane.wait_for("the node is ready", "wait", "--for=condition=Ready", f"node/{NODE}", "--timeout=5s", seconds=90)
    with step("DNS and edge ready"):
        _start_dns_and_edge(plane)
        # Write in place, because this file is bind-mounted.
        bed.resolver.write_text(f"nameserver {plane.name_server}\n{RESOLVER_OPTIONS}\n")


def _start_containerd(plane: Plane) -> None:
    folder, network = plane.folder / "containerd", plane.folder / "cni"
    for directory in (folder, network):
        directory.mkdir(exist_ok=True)
    configuration = folder / "config.toml"
    configuration.write_text(
        CONTAINERD.format(
            folder=folder,
            socket=plane.containerd_socket,
            unused=json.dumps(DISABLED_PLUGINS),
            pause=images.PAUSE,
            plugins=CNI_FOLDER,
            network=network,
        )
    )
    # One veth pair per pod and no bridge. All pod-to-pod traffic then passes the node's filters, so Services and
    # NetworkPolicies need no kernel module.
    ranges = {
        "type": "host-local",
        "dataDir": str(plane.folder / "addresses"),
        "ranges": [[{"subnet": NODE_POD_NETWORK}]],
    }
    pairs = {"type": "ptp", "mtu": 1500, "ipMasq": False, "ipam": {**ranges, "routes": [{"dst": "0.0.0.0/0"}]}}
    (network / "10-testbed.conflist").write_text(
        json.dumps({"cniVersion": "1.0.0", "name": "testbed", "plugins": [pairs]})
    )
    path = os.pathsep.join((str(plane.programs.folder), os.environ.get("PATH", os.defpath), "/usr/sbin", "/sbin"))
    plane.start("containerd", "--config", str(configuration), path=path)
    wait_until(lambda: _is_containerd_ready(plane), f"containerd is ready (see {plane.logs})", seconds=120)


def _is_containerd_ready(plane: Plane) -> bool:
    return plane.containerd_socket.is_socket() and "Server" in _ctr(plane, "version")


def import_images(plane: Plane, archives: Sequence[Path]) -> None:
    """Import image archives. Call this before the kubelet starts: pods with a missing image go into backoff."""
    for archive in archives:
        # One marker per kind: each version takes over the image names, so an earlier version must be imported again.
        kind, _, version = archive.parent.name.rpartition("-")
        marker = plane.folder / "containerd" / f"imported-{kind}"
        if not marker.exists() or marker.read_text() != version:
            _ctr(plane, "--namespace", "k8s.io", "images", "import", "--local", str(archive))
            marker.write_text(version)


def _ctr(plane: Plane, *arguments: str) -> str:
    argv = [*plane.programs.command("ctr"), "--address", str(plane.containerd_socket), *arguments]
    return run(argv, purpose=f"ctr {' '.join(arguments)}", cwd=plane.folder)


def restart_kubelet(bed: Bed, plane: Plane, *, has_default_timing: bool) -> None:
    """Restart the kubelet while its pods keep running. Call only inside the testbed."""
    if process := plane.find_process("kubelet"):
        stop([process], lambda target: plane.find_process("kubelet") == target)
    (plane.folder / "kubelet" / "config.json").unlink()
    _start_kubelet(bed, plane, has_default_timing=has_default_timing)


def _start_kubelet(bed: Bed, plane: Plane, *, has_default_timing: bool = False) -> None:
    folder = plane.folder / "kubelet"
    folder.mkdir(exist_ok=True)
    # Pods use only the cluster DNS.
    (plane.folder / "resolv.conf").touch()
    configuration = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "failCgroupV1": False,
        "cgroupDriver": "cgroupfs",
        "cgroupRoot": f"/{bed.control_group}",
        "cgroupsPerQOS": True,
        "enforceNodeAllocatable": ["pods"],
        "failSwapOn": False,
        "containerRuntimeEndpoint": f"unix://{plane.containerd_socket}",
        "clusterDomain": "cluster.local",
        "clusterDNS": [plane.name_server],
        "resolvConf": str(plane.folder / "resolv.conf"),
        "podLogsDir": str(plane.folder / "pod-logs"),
        "volumePluginDir": str(folder / "volume-plugins"),
        "address": NODE_ADDRESS,
        "healthzBindAddress": "127.0.0.1",
        "tlsCertFile": str(plane.pki / "kubelet.crt"),
        "tlsPrivateKeyFile": str(plane.pki / "kubelet.key"),
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": str(plane.pki / "ca.crt")},
        },
        "authorization": {"mode": "Webhook"},
        "makeIPTablesUtilChains": False,  # kube-proxy uses nftables
        "maxPods": 200,
        "imageGCHighThresholdPercent": 100,  # a deleted image cannot be pulled again
        "evictionHard": {"memory.available": "200Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
        **({} if has_default_timing else FAST_TIMING),
    }
    file = _write_once(folder / "config.json", configuration)
    plane.start(
        "kubelet",
        *format_flags(
            config=str(file),
            kubeconfig=str(plane.folder / "kubelet.kubeconfig"),
            hostname_override=NODE,
            node_ip=NODE_ADDRESS,
            root_dir=str(folder),
            cert_dir=str(folder / "pki"),
            housekeeping_interval="60s",  # nothing reads the containers' statistics
            v="2",
        ),
    )


def _start_kube_proxy(plane: Plane) -> None:
    configuration = {
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": "nftables",
        "clientConnection": {"kubeconfig": str(plane.folder / "kube-proxy.kubeconfig")},
        "clusterCIDR": POD_NETWORK,
        "bindAddress": NODE_ADDRESS,
        "nodePortAddresses": ["primary"],
        "healthzBindAddress": f"127.0.0.1:{plane.port(6)}",
        "metricsBindAddress": f"127.0.0.1:{plane.port(7)}",
        # Leave the kernel's conntrack settings unchanged, because they belong to the host.
        "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
    }
    # kube-proxy exits when this file is rewritten, even with the same content.
    file = _write_once(plane.folder / "kube-proxy.json", configuration)
    plane.start("kube-proxy", *format_flags(config=str(file), hostname_override=NODE))


def _start_network_policies(plane: Plane) -> None:
    plane.start("network-policies", *format_flags(kubeconfig=str(plane.kubeconfig), node=NODE))


def _start_dns_and_edge(plane: Plane) -> None:
    addresses = {"NAME_SERVER": plane.name_server, "EDGE": plane.edge}
    folder = str(plane.programs.folder)
    apply_manifest(plane, "dns.yaml", DOMAIN=plane.domain, IMAGE=images.PAUSE, PROGRAMS=folder, **addresses)
    configuration = json.dumps(EDGE_CONFIGURATION.read_text())
    apply_manifest(plane, "edge.yaml", IMAGE=images.EDGE, CONFIGURATION=configuration, **addresses)
    for namespace, name in (("kube-system", "coredns"), ("flowplane-edge", "edge")):
        rollout = ("-n", namespace, "rollout", "status", f"deployment/{name}", "--timeout=5s")
        plane.wait_for(f"{name} is ready", *rollout, seconds=90)


def _write_once(path: Path, content: Mapping[str, object]) -> Path:
    if not path.exists():
        path.write_text(json.dumps(content, indent=1))
    return path
