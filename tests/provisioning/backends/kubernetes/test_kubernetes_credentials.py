"""Any unusable kubeconfig results in a readable error instead of a crash."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
import yaml
from django.conf import settings

from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.client import api, connection
from provisioning.backends.kubernetes.client.connection import connect
from provisioning.backends.kubernetes.client.errors import error_from_response
from provisioning.backends.kubernetes.client.throttle import Throttle
from provisioning.backends.kubernetes.objects.kinds import POD
from provisioning.backends.kubernetes.settings import KubernetesSettings, RequestBudget
from provisioning.errors import RegionUnreachable

UNREADABLE = "The credentials for this region cannot be read."
# Nothing listens on this loopback port.
CLOSED_PORT_URL = "https://127.0.0.1:1"
PLUGIN_API = "client.authentication.k8s.io/v1"


def config(cluster: dict[str, Any], user: dict[str, Any]) -> str:
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "it",
            "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
            "clusters": [{"name": "it", "cluster": cluster}],
            "users": [{"name": "it", "user": user}],
        }
    )


def read_record_with(file: Path) -> object:
    region = KubernetesSettings("r", file, settings.CHART, settings.CA_CERT_FILE, settings.CA_KEY_FILE)
    return KubernetesBackend(region).read_region_record()


@pytest.mark.parametrize(
    "content",
    [
        None,
        "",
        "{{{: [",
        "\0",
        "- 1",
        "hello",
        "apiVersion: v1",
        config({"server": CLOSED_PORT_URL}, {}).replace("clusters:", "nothing:"),
        config({"server": CLOSED_PORT_URL, "certificate-authority": "/nowhere"}, {"token": "x"}),
        config({}, {"token": "x"}),
        config({"server": "127.0.0.1"}, {"token": "x"}),
    ],
)
def test_invalid_kubeconfig_is_reported(tmp_path: Path, content: str | None) -> None:
    file = tmp_path / "r.yaml"
    if content is not None:
        file.write_text(content)
    with pytest.raises(RegionUnreachable, match=UNREADABLE):
        read_record_with(file)


def test_directory_instead_of_a_kubeconfig_is_reported(tmp_path: Path) -> None:
    with pytest.raises(RegionUnreachable, match=UNREADABLE):
        read_record_with(tmp_path)


@pytest.mark.parametrize(
    ("cluster", "user"),
    [
        ({"server": CLOSED_PORT_URL}, {"token": "x"}),
        ({"server": CLOSED_PORT_URL, "certificate-authority-data": "bm90IGEgY2VydA=="}, {"token": "x"}),
    ],
)
def test_unusable_server_makes_the_region_unreachable(
    tmp_path: Path, cluster: dict[str, Any], user: dict[str, Any]
) -> None:
    file = tmp_path / "r.yaml"
    file.write_text(config(cluster, user))
    with pytest.raises(RegionUnreachable):
        read_record_with(file)


@pytest.mark.parametrize(
    ("user", "plugin"),
    [
        ({"exec": {"apiVersion": PLUGIN_API, "command": "missing-plugin", "args": ["hidden"]}}, "missing-plugin"),
        ({"exec": {"apiVersion": PLUGIN_API, "command": "false"}}, "false"),
        ({"auth-provider": {"name": "unknown-provider"}}, "unknown-provider"),
    ],
)
def test_a_plugin_that_gives_no_credentials_is_named(tmp_path: Path, user: dict[str, Any], plugin: str) -> None:
    file = tmp_path / "r.yaml"
    file.write_text(config({"server": CLOSED_PORT_URL}, user))
    with pytest.raises(RegionUnreachable, match=f"credential plugin “{plugin}”") as caught:
        read_record_with(file)
    assert "hidden" not in caught.value.message


def test_a_plugin_that_hangs_is_stopped_and_not_started_for_each_request(tmp_path, monkeypatch):
    monkeypatch.setattr(connection, "PLUGIN_SECONDS", 0.1)
    monkeypatch.setattr(api, "SLOW_CONNECT_SECONDS", 0.1)
    user = {"exec": {"apiVersion": PLUGIN_API, "command": "sh", "args": ["-c", "sleep 3600; true"]}}
    file = tmp_path / "r.yaml"
    file.write_text(config({"server": CLOSED_PORT_URL}, user))
    attempts = []
    client = api.Api(lambda: attempts.append(file) or connect(file), Throttle(RequestBudget()))

    for _ in range(3):
        with pytest.raises(RegionUnreachable, match="credential plugin “sh”"):
            client.get(POD, "orders", "engine-0")

    assert len(attempts) == 1


def test_a_working_plugin_gives_its_token(tmp_path: Path) -> None:
    answer = json.dumps({"apiVersion": PLUGIN_API, "kind": "ExecCredential", "status": {"token": "x"}})
    user = {"exec": {"apiVersion": PLUGIN_API, "command": "echo", "args": [answer]}}
    file = tmp_path / "r.yaml"
    file.write_text(config({"server": CLOSED_PORT_URL}, user))
    assert connect(file).headers() == {"Authorization": "Bearer x"}


def test_a_kubeconfig_for_an_authenticating_proxy_needs_no_credentials(tmp_path: Path) -> None:
    file = tmp_path / "r.yaml"
    file.write_text(config({"server": CLOSED_PORT_URL}, {}))
    assert connect(file).headers() == {}


def test_an_anonymous_request_is_not_blamed_on_permissions() -> None:
    body = json.dumps({"message": 'pods is forbidden: User "system:anonymous" cannot list resource "pods"'})
    assert "without credentials" in error_from_response(403, body.encode(), {}, "pods").message
