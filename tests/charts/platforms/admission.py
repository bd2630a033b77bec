"""An admission webhook that changes pods as GKE Autopilot does, and refuses them as AKS Automatic does."""

from __future__ import annotations

import base64
import json
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from django.conf import settings

from tests.charts.cases import Object
from tests.kubernetes import Namespace
from tests.views import HOST, write_certificate

RAISED_CPU = "250m"
TOLERATION = {"key": "kubernetes.io/arch", "operator": "Equal", "value": "amd64", "effect": "NoSchedule"}
VARIABLE = {"name": "ADDED_BY_THE_PLATFORM", "value": "yes"}


def review(obj: Object) -> Object:
    """Return the decision about a Pod or a StatefulSet."""
    pod = obj["spec"].get("template", obj)["spec"]
    if TOLERATION not in pod.setdefault("tolerations", []):
        pod["tolerations"].append(TOLERATION)
    for container in pod["containers"]:
        if not container.keys() >= {"livenessProbe", "readinessProbe"}:
            return {"allowed": False, "status": {"code": 403, "message": "Every container needs both probes."}}
        container["resources"]["requests"]["cpu"] = RAISED_CPU
        if VARIABLE not in container.setdefault("env", []):
            container["env"].append(VARIABLE)
    patch = json.dumps([{"op": "replace", "path": "/spec", "value": obj["spec"]}])
    return {"allowed": True, "patchType": "JSONPatch", "patch": base64.b64encode(patch.encode()).decode()}


@contextmanager
def admitting(namespace: Namespace, folder: Path) -> Iterator[list[tuple[str, bool]]]:
    """Apply the webhook to one namespace. Yield the name of each reviewed object, and whether it was admitted."""
    decisions: list[tuple[str, bool]] = []

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request = message.pop("request")
            message["response"] = review(request["object"]) | {"uid": request["uid"]}
            decisions.append((request["name"], message["response"]["allowed"]))
            body = json.dumps(message).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*write_certificate(folder, HOST))
    with ThreadingHTTPServer(("127.0.0.1", 0), Webhook) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        namespace.cluster.apply(json.dumps(_configuration(namespace.name, server.server_port)))
        Thread(target=server.serve_forever).start()
        try:
            yield decisions
        finally:
            server.shutdown()
            namespace.cluster.kubectl("delete", "mutatingwebhookconfiguration", namespace.name)


def _configuration(namespace: str, port: int) -> Object:
    authority = base64.b64encode(settings.CA_CERT_FILE.read_bytes()).decode()
    any_version = {"apiGroups": ["*"], "apiVersions": ["*"]}
    webhook = {
        "name": "platform.testbed.example",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
        "clientConfig": {"url": f"https://127.0.0.1:{port}/", "caBundle": authority},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "rules": [
            any_version | {"resources": ["pods"], "operations": ["CREATE"]},
            any_version | {"resources": ["statefulsets"], "operations": ["CREATE", "UPDATE"]},
        ],
    }
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": namespace},
        "webhooks": [webhook],
    }
