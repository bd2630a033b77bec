"""The certificate authority and the component certificates of a control plane."""

from __future__ import annotations

import base64
import json
from pathlib import Path
from typing import TYPE_CHECKING

from embedded.files import write_atomically
from embedded.processes import run
from tools.testbed.bed import NODE_ADDRESS

if TYPE_CHECKING:
    from tools.testbed.plane import Plane

DAYS = "3650"
CURVE = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
API_NAMES = (
    "localhost",
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster.local",
)


def provide(plane: Plane, node: str) -> None:
    """Write keys, certificates and kubeconfigs if they do not exist. Takes about half a second."""
    if plane.kubeconfig.exists():
        return
    folder = plane.pki
    authority = ("-keyout", "ca.key", "-out", "ca.crt", "-subj", "/CN=flowplane-testbed", "-days", DAYS)
    # From 3.13 on, Python trusts no authority without a key usage.
    _openssl(folder, "req", "-x509", *CURVE, *authority, "-addext", "keyUsage=critical,keyCertSign")
    _openssl(folder, "genrsa", "-out", "service-accounts.key", "2048")
    addresses = ("127.0.0.1", NODE_ADDRESS, plane.service_address(1))
    _issue_certificate(
        folder, "apiserver", "/CN=kube-apiserver", [*(f"IP:{address}" for address in addresses), *_names(API_NAMES)]
    )
    _issue_certificate(folder, "apiserver-kubelet-client", "/O=system:masters/CN=kube-apiserver-kubelet-client")
    _issue_certificate(folder, "front-proxy-client", "/CN=front-proxy-client")
    _issue_certificate(folder, "admin", "/O=system:masters/CN=admin")
    _issue_certificate(
        folder, "kubelet", f"/O=system:nodes/CN=system:node:{node}", [f"IP:{NODE_ADDRESS}", f"DNS:{node}"]
    )
    for component in ("kube-controller-manager", "kube-scheduler", "kube-proxy"):
        _issue_certificate(folder, component, f"/CN=system:{component}")
    for component in ("kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet"):
        write_kubeconfig(plane, component, plane.folder / f"{component}.kubeconfig")
    write_kubeconfig(plane, "admin", plane.kubeconfig)


def write_kubeconfig(plane: Plane, username: str, target: Path) -> None:
    """Write a kubeconfig that uses this user's client certificate. It is JSON, which is valid YAML."""
    cluster = {"server": plane.server, "certificate-authority-data": _encoded(plane.pki / "ca.crt")}
    user = {
        "client-certificate-data": _encoded(plane.pki / f"{username}.crt"),
        "client-key-data": _encoded(plane.pki / f"{username}.key"),
    }
    name = f"flowplane-testbed-{plane.name}"
    content = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": username, "user": user}],
        "contexts": [{"name": name, "context": {"cluster": name, "user": username}}],
        "current-context": name,
    }
    write_atomically(target, json.dumps(content, indent=1), mode=0o600)


def _issue_certificate(folder: Path, name: str, subject: str, names: list[str] | None = None) -> None:
    extensions = folder / f"{name}.ext"
    alternative = f"subjectAltName={','.join(names)}\n" if names else ""
    extensions.write_text(f"extendedKeyUsage=serverAuth,clientAuth\n{alternative}")
    _openssl(folder, "req", *CURVE, "-subj", subject, "-keyout", f"{name}.key", "-out", f"{name}.csr")
    signer = ("-CA", "ca.crt", "-CAkey", "ca.key", "-CAcreateserial", "-days", DAYS)
    _openssl(folder, "x509", "-req", "-in", f"{name}.csr", *signer, "-extfile", extensions.name, "-out", f"{name}.crt")
    extensions.unlink()
    (folder / f"{name}.csr").unlink()


def _names(names: tuple[str, ...]) -> list[str]:
    return [f"DNS:{name}" for name in names]


def _encoded(path: Path) -> str:
    return base64.b64encode(path.read_bytes()).decode()


def _openssl(folder: Path, *arguments: str) -> None:
    run(["openssl", *arguments], purpose=f"openssl {arguments[0]}", cwd=folder)
