"""Connection settings for the official clients, as variables and as files for each platform. Pure.

No setting disables a check. A variable that replaces a program's trusted authorities points to a bundle that also holds
the public ones.
"""

from __future__ import annotations

import hashlib
import json
import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from importlib.resources import files
from uuid import UUID

from provisioning.domain.spec import Endpoint

# The user replaces these with the real values.
CLIENT_ID_PLACEHOLDER = "<your client id>"
SECRET_PLACEHOLDER = "<your client secret>"  # noqa: S105 - not a secret

# The variables that hold the secret. A replayed response must omit them all.
SECRET_VARIABLES = ("ZEEBE_CLIENT_SECRET", "CAMUNDA_CLIENT_SECRET")

# `getOrchestrationClusterApiClient` of @camunda8/sdk takes this for mutual TLS, and fails for want of a client key.
_NODE_SDK_BUNDLE = "CAMUNDA_CUSTOM_ROOT_CERT_PATH"
_DOWNLOAD_FOLDER = "flowplane-trust"
_MOUNT = "/etc/flowplane-trust"
_EXPORT_PATH = 'export {}="{}"'


@dataclass(frozen=True, slots=True)
class TrustPaths:
    """Paths of the installation's CA, of its bundle with the public CAs, and of a Java trust store; "" if absent."""

    authority: str
    bundle: str = ""
    trust_store: str = ""

    def in_folder(self, folder: str) -> TrustPaths:
        """Return these file names as paths inside a folder."""
        return TrustPaths(f"{folder}/{self.authority}", f"{folder}/{self.bundle}", f"{folder}/{self.trust_store}")


@dataclass(frozen=True, slots=True)
class Access:
    """One client's connection settings for one engine. The id and the secret are empty if unknown.

    Attributes:
        authority: the installation's certificate authority as PEM; "" if the web process cannot read it.
        local_paths: the trust files on Flowplane's own host.
        is_published: whether those files last. Otherwise only the web process's own container may have them.
        downloads: the names of the trust files under `download_url`.
        prefers_rest: whether clients may use REST for everything. A former engine's REST endpoint does not allow that.
    """

    cluster_id: UUID
    region: str
    endpoint: Endpoint
    token_url: str
    authority: str
    local_paths: TrustPaths
    downloads: TrustPaths
    download_url: str
    client_id: str = ""
    client_secret: str = ""
    prefers_rest: bool = False
    is_published: bool = True


@dataclass(frozen=True, slots=True)
class Format:
    """One kind of env file."""

    title: str
    file_name: str
    write_lines: Callable[[Access], Iterator[str]]

    def render(self, access: Access) -> str:
        """Return the file's text. Its first lines explain how to use it."""
        lines = list(self.write_lines(access))
        if not access.client_secret:
            which = "each" if sum(SECRET_PLACEHOLDER in line for line in lines) > 1 else "the"
            advice = f"Replace {which} placeholder below with it."
            lines.insert(0, f"# The secret was shown once, when it was created. {advice}")
        return "\n".join(lines) + "\n"


def variables(access: Access, paths: TrustPaths) -> dict[str, str]:
    """Return the variables by name, in the order a reader would look for them."""
    return _connection_variables(access) | _trust_variables(access, paths)


def _connection_variables(access: Access) -> dict[str, str]:
    return {
        "ZEEBE_ADDRESS": access.endpoint.grpc,
        "ZEEBE_GRPC_ADDRESS": f"grpcs://{access.endpoint.grpc}",
        **({"ZEEBE_REST_ADDRESS": access.endpoint.rest} if access.endpoint.rest else {}),
        "ZEEBE_CLIENT_ID": access.client_id or CLIENT_ID_PLACEHOLDER,
        "ZEEBE_CLIENT_SECRET": access.client_secret or SECRET_PLACEHOLDER,
        "ZEEBE_AUTHORIZATION_SERVER_URL": access.token_url,
        "ZEEBE_TOKEN_AUDIENCE": str(access.cluster_id),
        "CAMUNDA_CLUSTER_ID": str(access.cluster_id),
        "CAMUNDA_CLUSTER_REGION": access.region,
        "CAMUNDA_CREDENTIALS_SCOPES": "Zeebe",
        "CAMUNDA_OAUTH_URL": access.token_url,
        "CAMUNDA_AUTH_STRATEGY": "OAUTH",
        # Since 8.8, the Java client uses REST by default.
        **(_rest_variables(access) if access.prefers_rest else {"CAMUNDA_PREFER_REST": "false"}),
        **_as_variables(_spring_connection(access)),
    }


def _rest_variables(access: Access) -> dict[str, str]:
    """Return the names of `camunda-orchestration-sdk`, `@camunda8/orchestration-cluster-api` and the Java client."""
    return {
        "CAMUNDA_REST_ADDRESS": access.endpoint.rest,
        # Without this one, c8ctl ignores the others.
        "CAMUNDA_BASE_URL": f"{access.endpoint.rest}/v2",
        "CAMUNDA_CLIENT_ID": access.client_id or CLIENT_ID_PLACEHOLDER,
        "CAMUNDA_CLIENT_SECRET": access.client_secret or SECRET_PLACEHOLDER,
        "CAMUNDA_TOKEN_AUDIENCE": str(access.cluster_id),
        # Since 8.10, the Java client ignores the names that begin with ZEEBE.
        "CAMUNDA_GRPC_ADDRESS": f"grpcs://{access.endpoint.grpc}",
        "CAMUNDA_AUTHORIZATION_SERVER_URL": access.token_url,
    }


def _trust_variables(access: Access, paths: TrustPaths) -> dict[str, str]:
    late = ([] if access.prefers_rest else [_NODE_SDK_BUNDLE]) + ["ZEEBE_CLIENT_SSL_ROOT_CERTS_PATH"]
    java = {"JAVA_TOOL_OPTIONS": f"-Djavax.net.ssl.trustStore={shlex.quote(paths.trust_store)}"}
    by_name = {
        # The clients for Go, Java and Spring check only the engine against these.
        "ZEEBE_CA_CERTIFICATE_PATH": paths.authority,
        "CAMUNDA_CA_CERTIFICATE_PATH": paths.authority,
        **_as_variables(_spring_trust(paths)),
        "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": paths.bundle,
        "REQUESTS_CA_BUNDLE": paths.bundle,
        "SSL_CERT_FILE": paths.bundle,
        "NODE_EXTRA_CA_CERTS": paths.bundle or paths.authority,
        # Node reads the line above only at its start, too early for dotenv. Its two clients read these later.
        **dict.fromkeys(late, paths.bundle),
        **(java if paths.trust_store else {}),
    }
    # Without a bundle, only the variables that add to a program's authorities are left.
    return {name: value for name, value in by_name.items() if value}


def _spring_connection(access: Access) -> dict[str, str]:
    """Return the properties under `camunda.client`. Starters before 8.8 read `auth.issuer` and `zeebe.*`."""
    rest = dict.fromkeys(("rest-address", "zeebe.rest-address"), access.endpoint.rest)
    return {
        "mode": "self-managed",
        **(rest if access.prefers_rest else {"prefer-rest-over-grpc": "false"}),
        **dict.fromkeys(("grpc-address", "zeebe.grpc-address"), f"https://{access.endpoint.grpc}"),
        **dict.fromkeys(("auth.token-url", "auth.issuer"), access.token_url),
        **dict.fromkeys(("auth.audience", "zeebe.audience"), str(access.cluster_id)),
    }


def _spring_trust(paths: TrustPaths) -> dict[str, str]:
    return dict.fromkeys(("ca-certificate-path", "zeebe.ca-certificate-path"), paths.authority)


def _as_variables(properties: Mapping[str, str]) -> dict[str, str]:
    spelling = str.maketrans(".", "_", "-")
    return {f"CAMUNDA_CLIENT_{name.translate(spelling).upper()}": value for name, value in properties.items()}


def _shell(access: Access) -> Iterator[str]:
    yield "# Load this file in a POSIX shell:  . ./cluster.env"
    yield from _script(access, "trust.sh", _export, _EXPORT_PATH)


def _powershell(access: Access) -> Iterator[str]:
    def assign(name: str, value: str) -> str:
        return "$env:{} = '{}'".format(name, value.replace("'", "''"))

    yield "# Load this file in PowerShell:  Get-Content -Raw ./cluster.ps1 | Invoke-Expression"
    yield from _script(access, "trust.ps1", assign, "  $env:{} = {}")


def _script(access: Access, template: str, assign: Callable[[str, str], str], assign_path: str) -> Iterator[str]:
    """Yield a script that embeds the CA certificate and builds the trust files on the client's machine."""
    values = _connection_variables(access) if access.authority else variables(access, access.local_paths)
    yield from (assign(name, value) for name, value in values.items())
    if not access.authority:
        yield "# Flowplane could not read its authority's certificate. Ask an operator for the file named above."
        return
    yield ""
    yield _trust_script(access, template, assign_path)


def _trust_script(access: Access, template: str, assign_path: str) -> str:
    paths = _trust_variables(access, TrustPaths("$flowplane_authority", "$flowplane_bundle"))
    script = (files("provisioning.domain") / "env_scripts" / template).read_text(encoding="ascii")
    return (
        script.replace("@ID@", hashlib.sha256(access.authority.encode()).hexdigest()[:16])
        .replace("@EXPORTS@", "\n".join(assign_path.format(*pair) for pair in paths.items()))
        .replace("@AUTHORITY@", access.authority)
        .rstrip()
    )


def _dotenv(access: Access) -> Iterator[str]:
    yield "# Shells, dotenv libraries and `node --env-file` read this file. Its paths are on Flowplane's own host."
    if not access.local_paths.bundle:
        yield "# That host has no bundle. Point SSL_CERT_FILE, REQUESTS_CA_BUNDLE and GRPC_DEFAULT_SSL_ROOTS_FILE_PATH"
        yield "# to one, unless a shell loads this file and builds it."
    yield "# The shell format (?format=shell) works on any machine. To use this one there, change its paths:"
    yield _download_advice(access)
    yield from (_export(name, value) for name, value in variables(access, access.local_paths).items())
    if access.prefers_rest and access.local_paths.bundle:
        yield "# For @camunda8/sdk in a program that loads this file after Node has started. Do not export it:"
        yield "# getOrchestrationClusterApiClient would take it for mutual TLS."
        yield _export(_NODE_SDK_BUNDLE, access.local_paths.bundle).removeprefix("export ")
    if access.authority and not access.is_published:
        yield "# Elsewhere, a shell builds its own files, as in the shell format. Other readers skip this line."
        # On a shared machine, another user could have put files at those temporary paths.
        names = " ".join(dict.fromkeys((*_trust_variables(access, access.local_paths), _NODE_SDK_BUNDLE)))
        script = _as_one_line(_trust_script(access, "trust.sh", _EXPORT_PATH))
        yield f"[ -O {shlex.quote(access.local_paths.bundle)} ] || {{ unset {names}; {script}; }}"


def _as_one_line(script: str) -> str:
    """Return a command that runs the script, without a line, quote or sign that a dotenv library would interpret."""
    escaped = re.sub(r"""['"=#]""", lambda match: f"\\0{ord(match[0]):03o}", script.replace("\\", "\\\\"))
    return """eval "$(printf %b '{}')\"""".format(escaped.replace("\n", "\\n"))


def _docker(access: Access) -> Iterator[str]:
    yield _download_advice(access)
    yield f'#   docker run --env-file docker.env --volume "$PWD/{_DOWNLOAD_FOLDER}:{_MOUNT}:ro" IMAGE'
    yield from (f"{name}={value}" for name, value in variables(access, access.downloads.in_folder(_MOUNT)).items())


def _kubernetes(access: Access) -> Iterator[str]:
    secret = f"flowplane-{access.cluster_id}"
    yield _download_advice(access)
    yield f"#   kubectl create configmap flowplane-trust --from-file={_DOWNLOAD_FOLDER}"
    yield "#   kubectl apply --filename secret.yaml"
    yield "# Add to your pod:"
    yield "#   volumes: [{name: flowplane-trust, configMap: {name: flowplane-trust}}]"
    yield "# Add to its container:"
    yield f"#   envFrom: [{{secretRef: {{name: {secret}}}}}]"
    yield f"#   volumeMounts: [{{name: flowplane-trust, mountPath: {_MOUNT}, readOnly: true}}]"
    yield from ("apiVersion: v1", "kind: Secret", "metadata:", f"  name: {secret}", "stringData:")
    yield from _yaml_members(variables(access, access.downloads.in_folder(_MOUNT)))


def _spring(access: Access) -> Iterator[str]:
    paths = access.downloads.in_folder(_DOWNLOAD_FOLDER)
    authentication = {
        "auth.client-id": access.client_id or CLIENT_ID_PLACEHOLDER,
        "auth.client-secret": access.client_secret or SECRET_PLACEHOLDER,
        "auth.truststore-path": f"file:{paths.trust_store}",
    }
    yield _download_advice(access)
    yield "# Put that folder and this file into the application's working directory."
    yield f"# A starter before 8.8 also needs:  java -Djavax.net.ssl.trustStore={paths.trust_store}"
    yield "camunda.client:"
    yield from _yaml_members(_spring_connection(access) | authentication | _spring_trust(paths))


def _download_advice(access: Access) -> str:
    names = access.downloads
    return (
        f"# Save {names.authority}, {names.bundle} and {names.trust_store} in a folder named {_DOWNLOAD_FOLDER}.\n"
        f"# They are on the cluster's Connect page, and at {access.download_url}/NAME"
    )


def _yaml_members(values: Mapping[str, str]) -> Iterator[str]:
    return (f"  {name}: {json.dumps(value)}" for name, value in values.items())


def _export(name: str, value: str) -> str:
    """Return an export line whose value is always single-quoted."""
    quoted = shlex.quote(value)
    return f"export {name}={quoted}" if quoted.startswith("'") else f"export {name}='{value}'"


FORMATS = {
    "shell": Format("Shell", "cluster.env", _shell),
    "powershell": Format("PowerShell", "cluster.ps1", _powershell),
    "docker": Format("Docker", "docker.env", _docker),
    "kubernetes": Format("Kubernetes", "secret.yaml", _kubernetes),
    "spring": Format("Spring Boot", "application.yaml", _spring),
    "dotenv": Format("dotenv", "dotenv.env", _dotenv),
}
