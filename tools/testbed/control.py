"""The control plane components: etcd, API server, controllers, scheduler and volume provisioner."""

from __future__ import annotations

import json
from pathlib import Path
from string import Template
from typing import TYPE_CHECKING

from tools.testbed import pki
from tools.testbed.bed import NODE_ADDRESS
from tools.testbed.plane import format_flags
from tools.testbed.steps import step

if TYPE_CHECKING:
    from collections.abc import Callable

    from tools.testbed.plane import Plane

NODE = "node"
MANIFESTS = Path(__file__).resolve().parent / "manifests"
MARKER = "flowplane-testbed"
# The defaults (20, 30) would throttle a benchmark that creates hundreds of namespaces.
RATE_LIMITS = {"kube_api_qps": "300", "kube_api_burst": "600"}
# Thousands of namespaces and their history exceed etcd's default of 2 GiB, at which it rejects writes.
ETCD_QUOTA_BYTES = str(8 * 2**30)
# Same as kubeadm. Without it, the API server sends no bookmarks for kinds that do not change.
WATCH_PROGRESS_INTERVAL = "5s"
# Folders need no attaching, and Services are routed by their EndpointSlices. The first wakes ten times a second.
UNUSED_CONTROLLERS = ("persistentvolume-attach-detach", "endpoints")


def start(plane: Plane, *, audited: str = "") -> None:
    """Start any control plane components that are not running, and wait until they serve. Takes about 5 s.

    Requests from the group `audited` are logged to `log/audit.log`, so they can be counted without a proxy.
    """
    with step("certificates"):
        pki.provide(plane, NODE)
    with step("etcd and kube-apiserver ready"):
        _start_etcd(plane)
        _start_api_server(plane, audited)
        plane.wait_for("kube-apiserver is ready", "get", "--raw", "/readyz", seconds=90)
    with step("controllers and scheduler running"):
        _start_controllers(plane)
        plane.wait_for(
            "the default service account exists", "-n", "default", "get", "serviceaccount", "default", seconds=60
        )
    if not plane.programs.is_packaged:
        plane.start("folder-volumes", *format_flags(kubeconfig=str(plane.kubeconfig), root=str(plane.volumes)))
    apply_manifest(plane, "cluster.yaml", MARKER=MARKER, NAME=plane.name, DOMAIN=plane.domain)


def apply_manifest(plane: Plane, name: str, **values: str) -> None:
    """Apply a file from `manifests` with its `$NAMES` substituted."""
    plane.apply(Template((MANIFESTS / name).read_text()).substitute(values))


def _start_etcd(plane: Plane) -> None:
    clients, peers = (f"http://127.0.0.1:{plane.port(number)}" for number in (1, 2))
    # Before 3.6, etcd called this option experimental.
    prefix = "experimental-" if plane.programs.is_packaged else ""
    plane.start(
        "etcd",
        "--unsafe-no-fsync",  # the data is disposable
        f"--{prefix}watch-progress-notify-interval={WATCH_PROGRESS_INTERVAL}",
        *format_flags(
            data_dir=str(plane.folder / "etcd"),
            quota_backend_bytes=ETCD_QUOTA_BYTES,
            backend_batch_interval="1s",
            log_level="warn",
            listen_client_urls=clients,
            advertise_client_urls=clients,
            listen_peer_urls=peers,
            initial_advertise_peer_urls=peers,
            initial_cluster=f"default={peers}",
        ),
    )


def _start_api_server(plane: Plane, audited: str) -> None:
    key = _pki_path(plane)
    plane.start(
        "kube-apiserver",
        *format_flags(
            etcd_servers=f"http://127.0.0.1:{plane.port(1)}",
            bind_address="0.0.0.0",
            advertise_address=NODE_ADDRESS,
            secure_port=str(plane.port(0)),
            tls_cert_file=key("apiserver.crt"),
            tls_private_key_file=key("apiserver.key"),
            client_ca_file=key("ca.crt"),
            kubelet_client_certificate=key("apiserver-kubelet-client.crt"),
            kubelet_client_key=key("apiserver-kubelet-client.key"),
            kubelet_certificate_authority=key("ca.crt"),
            kubelet_preferred_address_types="InternalIP",
            requestheader_client_ca_file=key("ca.crt"),
            requestheader_allowed_names="front-proxy-client",
            requestheader_username_headers="X-Remote-User",
            requestheader_group_headers="X-Remote-Group",
            requestheader_extra_headers_prefix="X-Remote-Extra-",
            proxy_client_cert_file=key("front-proxy-client.crt"),
            proxy_client_key_file=key("front-proxy-client.key"),
            service_account_key_file=key("service-accounts.key"),
            service_account_signing_key_file=key("service-accounts.key"),
            service_account_issuer="https://kubernetes.default.svc.cluster.local",
            service_cluster_ip_range=plane.services,
            authorization_mode=("Node", "RBAC"),
            enable_admission_plugins="NodeRestriction",
            allow_privileged="true",
            profiling="false",
            **(_audit_flags(plane, audited) if audited else {}),
        ),
    )


def _audit_flags(plane: Plane, group: str) -> dict[str, str]:
    """Return the API server flags that log one group's requests, without their bodies."""
    rules = [{"level": "Metadata", "userGroups": [group]}, {"level": "None"}]
    document = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": ["RequestReceived"], "rules": rules}
    policy = plane.folder / "audit.json"
    policy.write_text(json.dumps(document))
    # Avoid rotation: a reader that tails the log would miss the end of a rotated file.
    return {
        "audit_policy_file": str(policy),
        "audit_log_path": str(plane.logs / "audit.log"),
        "audit_log_maxsize": "10000",
    }


def _start_controllers(plane: Plane) -> None:
    key = _pki_path(plane)
    plane.start(
        "kube-controller-manager",
        *_common_flags(plane, "kube-controller-manager", port=3),
        *format_flags(
            controllers=("*", *(f"-{name}-controller" for name in UNUSED_CONTROLLERS)),
            use_service_account_credentials="true",
            service_account_private_key_file=key("service-accounts.key"),
            root_ca_file=key("ca.crt"),
            cluster_signing_cert_file=key("ca.crt"),
            cluster_signing_key_file=key("ca.key"),
            # The default is 10, and namespace deletion is the slowest part of deleting an engine cluster.
            concurrent_namespace_syncs="20",
            concurrent_statefulset_syncs="20",
        ),
    )
    plane.start("kube-scheduler", *_common_flags(plane, "kube-scheduler", port=4))


def _common_flags(plane: Plane, component: str, *, port: int) -> list[str]:
    kubeconfig = str(plane.folder / f"{component}.kubeconfig")
    return format_flags(
        kubeconfig=kubeconfig,
        authentication_kubeconfig=kubeconfig,
        authorization_kubeconfig=kubeconfig,
        bind_address="127.0.0.1",
        secure_port=str(plane.port(port)),
        leader_elect="false",
        **RATE_LIMITS,
    )


def _pki_path(plane: Plane) -> Callable[[str], str]:
    """Return a function from the name of a key or certificate to its path."""
    return lambda name: str(plane.pki / name)
