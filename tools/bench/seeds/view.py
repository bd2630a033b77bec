"""Gives one seeded cluster a real engine with the sample shop, so that the pages of its view can be measured too."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from html import unescape
from http import HTTPStatus
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.parse import urlsplit

from django.conf import settings
from django.test import Client
from django.urls import resolve, reverse

from embedded.errors import SetupError
from embedded.http_client import wait_for
from provisioning.backends.engine import tls
from provisioning.models import Cluster
from tenants import tokens
from tools.scratch import free_port

_HOST = "engine.flowplane.localhost"


@contextmanager
def running_engine(release: Path, cluster: Cluster) -> Iterator[None]:
    """Run an engine that accepts the cluster's tokens."""
    tokens.ensure_signing_key()
    authority, port = tls.load_authority(settings.CA_CERT_FILE, settings.CA_KEY_FILE), free_port()
    pair = tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, [_HOST])
    files = {
        "tls-certificate": pair.chain,
        "tls-key": pair.key,
        "token-keys": json.dumps(tokens.public_jwks()).encode(),
    }
    Cluster.objects.filter(pk=cluster.pk).update(endpoint_grpc=f"{_HOST}:{port}")
    with TemporaryDirectory(prefix="flowplane-benchmark-") as folder:
        for name, content in files.items():
            Path(folder, name).write_bytes(content)
        command = [
            str(release / "flowplane-engine"),
            *(f"--{name}={folder}/{name}" for name in ("data", *files)),
            f"--listen=127.0.0.1:{port}",
            f"--management=127.0.0.1:{free_port()}",
            f"--audience={cluster.audience.value}",
        ]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL) as engine:
            try:
                yield
            finally:
                engine.terminate()


def find_view_pages(client: Client, cluster: Cluster) -> dict[str, str]:
    """Add the sample shop, and return a path for each route of the view that a link leads to."""
    home, sample = (reverse(f"console:{it}", args=[cluster.pk]) for it in ("cluster", "view_sample"))
    wait_for(lambda: client.get(sample).status_code == HTTPStatus.OK or None, seconds=120, what="The engine")
    if client.post(sample).status_code != HTTPStatus.FOUND:
        raise SetupError("The engine has refused the sample shop.")
    paths, queue = dict[str, str](), [home, reverse("console:tasks")]
    while queue:
        path = queue.pop(0)
        route = "/" + re.sub(r"<.*?>", "ID", resolve(urlsplit(path).path).route)
        if route in paths:
            continue
        response = client.get(path)
        if response.status_code == HTTPStatus.OK and response["Content-Type"].startswith("text/html"):
            paths[route] = path
            queue += map(unescape, re.findall(f'(?:href|hx-get)="({home}/[^"#]*)', response.text))
    return {route: path for route, path in paths.items() if "/view/" in route}
