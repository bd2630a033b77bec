"""Requests to the test cluster from pytest's own process. One run of kubectl costs as much as fifty of them."""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import quote

import urllib3

DISCOVERY = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
TIMEOUT_SECONDS = 120

_GET = argparse.ArgumentParser(prog="kubectl get")
_GET.add_argument("-n", dest="namespace", default="default")
_GET.add_argument("-l", dest="selector", default="")
_GET.add_argument("words", nargs="+")


class KubectlError(Exception):
    """kubectl or a request failed. The message is its stderr, or the server's message."""


@dataclass(frozen=True)
class Resource:
    api_version: str
    kind: str
    plural: str
    is_namespaced: bool

    def path(self, namespace: str) -> str:
        root = "apis" if "/" in self.api_version else "api"
        scope = f"/namespaces/{namespace}" if self.is_namespaced else ""
        return f"/{root}/{self.api_version}{scope}/{self.plural}"


class ApiClient:
    """A client that names objects as kubectl does. It shares only the loading of credentials with the backend."""

    def __init__(self, kubeconfig: Path) -> None:
        # Every run of pytest loads this module, and the `kubernetes` package is slow to import.
        from provisioning.backends.kubernetes.client.connection import connect  # noqa: PLC0415

        self._connection = connect(kubeconfig)
        self._resources: dict[str, Resource] = {}

    def request(self, method: str, path: str, body: Any = None, **headers: str) -> Any:
        """Return the parsed response, or raise `KubectlError`. An underscore in a header's name means a hyphen."""
        try:
            response = self._connection.http.request(
                method,
                self._connection.host + path,
                json=body,
                headers=self._connection.headers() | {name.replace("_", "-"): text for name, text in headers.items()},
                timeout=TIMEOUT_SECONDS,
                # Like kubectl, it reconnects and obeys Retry-After.
                retries=10,
            )
        except urllib3.exceptions.HTTPError as error:
            raise KubectlError(repr(error)) from error
        if response.status >= 400:
            is_status = response.headers.get("Content-Type") == "application/json"
            raise KubectlError(response.json()["message"] if is_status else response.data.decode())
        return response.json()

    def get(self, arguments: Sequence[str]) -> Any:
        """Return what `kubectl get -o json` prints for `KIND,...`, `KIND NAME...` or `KIND/NAME...`, with -n and -l."""
        options = _GET.parse_args(arguments)
        first, *others = options.words
        names = options.words if "/" in first else [f"{first}/{name}" for name in others]
        if names:
            found = [self.request("GET", self.path_of(options.namespace, name)) for name in names]
        else:
            found = [obj for kind in first.split(",") for obj in self._list(kind, options.namespace, options.selector)]
        for obj in found:
            obj["metadata"].pop("managedFields", None)
        return found[0] if len(names) == 1 else {"items": found}

    def path_of(self, namespace: str, name: str) -> str:
        """Return the path of the object `KIND/NAME`."""
        kind, _, own_name = name.partition("/")
        return f"{self.find_resource(kind).path(namespace)}/{own_name}"

    def _list(self, kind: str, namespace: str, selector: str) -> list[Any]:
        resource = self.find_resource(kind)
        items = self.request("GET", f"{resource.path(namespace)}?labelSelector={quote(selector)}")["items"]
        return [{"apiVersion": resource.api_version, "kind": resource.kind, **obj} for obj in items]

    def find_resource(self, name: str) -> Resource:
        if name.lower() not in self._resources:
            for alias, resource in self._discover():
                self._resources.setdefault(alias, resource)
        return self._resources[name.lower()]

    def _discover(self) -> Iterator[tuple[str, Resource]]:
        """Yield each name of each resource, in the server's order of preference."""
        groups = [group for root in ("/api", "/apis") for group in self.request("GET", root, Accept=DISCOVERY)["items"]]
        for group in groups:
            for version in group["versions"]:
                api_version = f"{group['metadata'].get('name', '')}/{version['version']}".lstrip("/")
                for entry in version.get("resources", ()):
                    kind, plural = entry["responseKind"]["kind"], entry["resource"]
                    resource = Resource(api_version, kind, plural, entry["scope"] == "Namespaced")
                    # `kubectl --output name` adds the group, as in job.batch.
                    names = kind.lower(), f"{kind.lower()}.{group['metadata'].get('name', '')}", plural
                    yield from ((alias, resource) for alias in (*names, *entry.get("shortNames", ())))
