"""Load a region's address and credentials with the `kubernetes` package.

The package handles kubeconfig files, credential plugins and in-cluster service accounts, whose tokens rotate hourly.
Its API classes are not used: responses are read as raw JSON.
"""

from __future__ import annotations

import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import urllib3
from kubernetes.client import Configuration
from kubernetes.client.rest import RESTClientObject
from kubernetes.config import load_incluster_config
from kubernetes.config.config_exception import ConfigException
from kubernetes.config.kube_config import KubeConfigLoader
from yaml import YAMLError, safe_load

from common.tls_clients import make_client_context
from provisioning.backends.kubernetes.objects.values import value_at
from provisioning.errors import RegionUnreachable

PLUGIN_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class ApiConnection:
    """The address, credentials and connection pool for a region. Thread-safe."""

    configuration: Any
    http: urllib3.PoolManager

    @property
    def host(self) -> str:
        return str(self.configuration.host).rstrip("/")

    def headers(self) -> dict[str, str]:
        """Return the authentication headers, refreshing the token if it has expired."""
        token = (self.configuration.auth_settings().get("BearerToken") or {}).get("value")
        return {"Authorization": str(token)} if token else {}


def connect(kubeconfig: Path | None) -> ApiConnection:
    """Load the credentials and create a connection pool.

    Raises:
        RegionUnreachable: the credentials are missing or unreadable, or their plugin gives none.
    """
    configuration = Configuration()
    try:
        if kubeconfig is None:
            load_incluster_config(client_configuration=configuration)  # type: ignore[no-untyped-call]
        else:
            _load_kubeconfig(kubeconfig, configuration)
        if "://" not in str(configuration.host):
            raise ValueError("no server URL is configured")
        configuration.connection_pool_maxsize = 32
        configuration.retries = False
        http = RESTClientObject(configuration).pool_manager
        if configuration.verify_ssl:
            # The authorities of many older clusters fail the strict checks that urllib3 turns on with Python 3.13.
            http.connection_pool_kw["ssl_context"] = make_client_context(configuration.ssl_ca_cert)
    except (ConfigException, YAMLError, OSError, ValueError, KeyError, TypeError, AttributeError) as error:
        raise RegionUnreachable(
            "The credentials for this region cannot be read. Put its kubeconfig in FLOWPLANE_KUBECONFIG_DIR.",
            internal=repr(error)[:500],
        ) from error
    return ApiConnection(configuration, http)


def _load_kubeconfig(kubeconfig: Path, configuration: Configuration) -> None:
    content = safe_load(kubeconfig.read_text())
    user = _find_current_user(content)
    plugin_name = value_at(user, "exec.command") or value_at(user, "auth-provider.name")
    plugin = value_at(user, "exec")
    if isinstance(plugin, dict) and (timeout := shutil.which("timeout")):
        # The package would wait for ever for a plugin whose token service is silent.
        plugin["args"] = ["-s", "KILL", f"{PLUGIN_SECONDS:g}", plugin["command"], *(plugin.get("args") or ())]
        plugin["command"] = timeout
    loader = KubeConfigLoader(content, config_base_path=str(kubeconfig.absolute().parent))  # type: ignore[no-untyped-call]
    loader.load_and_set(configuration)  # type: ignore[no-untyped-call]
    # The package only logs a plugin's failure, and would send anonymous requests.
    if plugin_name and not (configuration.api_key or configuration.cert_file):
        raise RegionUnreachable(
            f"The region's kubeconfig needs the credential plugin “{plugin_name}”, which is missing or has failed. "
            "Install or repair the plugin, or use a ServiceAccount's token as docs/admin/kubernetes.md describes."
        )


def _find_current_user(content: Any) -> object:
    contexts = {entry["name"]: entry.get("context") for entry in content["contexts"]}
    users = {entry["name"]: entry.get("user") for entry in content.get("users") or ()}
    return users.get(value_at(contexts[content["current-context"]], "user"))
