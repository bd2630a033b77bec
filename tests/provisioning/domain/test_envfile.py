"""Env files contain the variables that the official clients read, quoted for any shell."""

from __future__ import annotations

import os
import re
import ssl
import subprocess
from dataclasses import replace
from io import StringIO
from pathlib import Path
from uuid import UUID

import pytest
import yaml
from dotenv import dotenv_values
from hypothesis import given
from hypothesis import strategies as st

from embedded.certificates import ensure_certificates
from embedded.home import Home
from provisioning.domain.envfile import FORMATS, SECRET_PLACEHOLDER, SECRET_VARIABLES, Access, TrustPaths, variables
from provisioning.domain.spec import Endpoint

NAMES = TrustPaths("ca.pem", "ca-bundle.pem", "truststore.p12")
ACCESS = Access(
    cluster_id=UUID(int=7),
    region="local",
    endpoint=Endpoint("engine.example:26500", "https://engine.example:26501"),
    token_url="https://api.example/oauth/token",
    authority="",
    local_paths=NAMES.in_folder("/home"),
    downloads=NAMES,
    download_url="https://api.example/api/v1/trust",
    client_id="fpc_1",
    client_secret="fps_1",
)


def test_all_variables_of_the_official_clients_are_set() -> None:
    assert variables(ACCESS, NAMES) == {
        "ZEEBE_ADDRESS": "engine.example:26500",
        "ZEEBE_GRPC_ADDRESS": "grpcs://engine.example:26500",
        "ZEEBE_REST_ADDRESS": "https://engine.example:26501",
        "ZEEBE_CLIENT_ID": "fpc_1",
        "ZEEBE_CLIENT_SECRET": "fps_1",
        "ZEEBE_AUTHORIZATION_SERVER_URL": "https://api.example/oauth/token",
        "ZEEBE_TOKEN_AUDIENCE": str(UUID(int=7)),
        "CAMUNDA_CLUSTER_ID": str(UUID(int=7)),
        "CAMUNDA_CLUSTER_REGION": "local",
        "CAMUNDA_CREDENTIALS_SCOPES": "Zeebe",
        "CAMUNDA_OAUTH_URL": "https://api.example/oauth/token",
        "CAMUNDA_AUTH_STRATEGY": "OAUTH",
        "CAMUNDA_PREFER_REST": "false",
        "CAMUNDA_CLIENT_MODE": "self-managed",
        "CAMUNDA_CLIENT_PREFERRESTOVERGRPC": "false",
        "CAMUNDA_CLIENT_GRPCADDRESS": "https://engine.example:26500",
        "CAMUNDA_CLIENT_ZEEBE_GRPCADDRESS": "https://engine.example:26500",
        "CAMUNDA_CLIENT_AUTH_TOKENURL": "https://api.example/oauth/token",
        "CAMUNDA_CLIENT_AUTH_ISSUER": "https://api.example/oauth/token",
        "CAMUNDA_CLIENT_AUTH_AUDIENCE": str(UUID(int=7)),
        "CAMUNDA_CLIENT_ZEEBE_AUDIENCE": str(UUID(int=7)),
        "ZEEBE_CA_CERTIFICATE_PATH": "ca.pem",
        "CAMUNDA_CA_CERTIFICATE_PATH": "ca.pem",
        "CAMUNDA_CLIENT_CACERTIFICATEPATH": "ca.pem",
        "CAMUNDA_CLIENT_ZEEBE_CACERTIFICATEPATH": "ca.pem",
        "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH": "ca-bundle.pem",
        "REQUESTS_CA_BUNDLE": "ca-bundle.pem",
        "SSL_CERT_FILE": "ca-bundle.pem",
        "NODE_EXTRA_CA_CERTS": "ca-bundle.pem",
        "CAMUNDA_CUSTOM_ROOT_CERT_PATH": "ca-bundle.pem",
        "ZEEBE_CLIENT_SSL_ROOT_CERTS_PATH": "ca-bundle.pem",
        "JAVA_TOOL_OPTIONS": "-Djavax.net.ssl.trustStore=truststore.p12",
    }


def render(name, **changes):
    return FORMATS[name].render(replace(ACCESS, **changes))


def settings_in(text):
    return [line for line in text.splitlines() if not line.startswith("#")]


def test_a_cluster_with_rest_leaves_clients_their_default_protocol():
    before, after = variables(ACCESS, NAMES), variables(replace(ACCESS, prefers_rest=True), NAMES)
    assert before.keys() - after.keys() == {
        "CAMUNDA_PREFER_REST",
        "CAMUNDA_CLIENT_PREFERRESTOVERGRPC",
        "CAMUNDA_CUSTOM_ROOT_CERT_PATH",
    }
    assert dict(after.items() - before.items()) == {
        "CAMUNDA_REST_ADDRESS": "https://engine.example:26501",
        "CAMUNDA_BASE_URL": "https://engine.example:26501/v2",
        "CAMUNDA_CLIENT_RESTADDRESS": "https://engine.example:26501",
        "CAMUNDA_CLIENT_ZEEBE_RESTADDRESS": "https://engine.example:26501",
        "CAMUNDA_CLIENT_ID": "fpc_1",
        "CAMUNDA_CLIENT_SECRET": "fps_1",
        "CAMUNDA_TOKEN_AUDIENCE": str(UUID(int=7)),
        "CAMUNDA_GRPC_ADDRESS": "grpcs://engine.example:26500",
        "CAMUNDA_AUTHORIZATION_SERVER_URL": "https://api.example/oauth/token",
    }
    assert {name for name, value in after.items() if value == "fps_1"} == set(SECRET_VARIABLES)


def test_only_dotenv_libraries_get_the_variable_that_breaks_nodes_rest_client():
    text = render("dotenv", prefers_rest=True)
    assert dotenv_values(stream=StringIO(text))["CAMUNDA_CUSTOM_ROOT_CERT_PATH"] == "/home/ca-bundle.pem"
    exported = subprocess.run(["sh", "-c", text + "env"], env={}, capture_output=True, text=True, check=True).stdout
    assert "NODE_EXTRA_CA_CERTS=/home/ca-bundle.pem" in exported
    assert "CAMUNDA_CUSTOM_ROOT_CERT_PATH" not in exported


def test_a_release_without_rest_has_no_rest_address():
    assert "ZEEBE_REST_ADDRESS" not in render("dotenv", endpoint=Endpoint("engine.example:26500"))


@pytest.mark.parametrize("name", FORMATS)
def test_a_file_without_the_secret_says_what_to_do(name):
    text = render(name, client_secret="")
    assert text.startswith("# The secret was shown once")
    assert text.count(SECRET_PLACEHOLDER) == 1


def test_each_line_of_the_default_format_exports_a_quoted_value():
    lines = settings_in(render("dotenv"))
    assert lines[0] == "export ZEEBE_ADDRESS='engine.example:26500'"
    assert all(line.startswith("export ") and line.endswith("'") for line in lines)


@pytest.mark.parametrize("name", ["dotenv", "shell", "powershell"])
def test_a_file_without_a_bundle_only_adds_to_what_a_program_trusts(name):
    lines = settings_in(render(name, local_paths=TrustPaths("ca.pem")))
    assert {re.search(r"[A-Z][A-Z_]+", line)[0] for line in lines if "ca.pem" in line} == {
        "ZEEBE_CA_CERTIFICATE_PATH",
        "CAMUNDA_CA_CERTIFICATE_PATH",
        "CAMUNDA_CLIENT_CACERTIFICATEPATH",
        "CAMUNDA_CLIENT_ZEEBE_CACERTIFICATEPATH",
        "NODE_EXTRA_CA_CERTS",
    }
    assert not any("SSL_CERT_FILE" in line or "JAVA_TOOL_OPTIONS" in line for line in lines)


def test_containers_get_plain_values_with_the_paths_of_their_mount():
    expected = variables(ACCESS, NAMES.in_folder("/etc/flowplane-trust"))
    assert dict(line.split("=", 1) for line in settings_in(render("docker"))) == expected
    assert yaml.safe_load(render("kubernetes"))["stringData"] == expected


def test_spring_gets_its_properties():
    properties = yaml.safe_load(render("spring"))["camunda.client"]
    assert properties["auth.client-secret"] == "fps_1"
    assert properties["auth.truststore-path"] == "file:flowplane-trust/truststore.p12"


def test_powershell_gets_quoted_values_and_the_certificate():
    text = render("powershell", region="it's $x", authority="PEM")
    assert "$env:CAMUNDA_CLUSTER_REGION = 'it''s $x'\n" in text
    assert "Save-Pem 'PEM'" in text
    assert "$env:SSL_CERT_FILE = $flowplane_bundle\n" in text


def authorities(file):
    return set(ssl.create_default_context(cafile=file).get_ca_certs(binary_form=True))


@pytest.mark.parametrize(
    ("shell", "home", "variable"),
    [
        ("sh", "my home", "SSL_CERT_FILE"),
        ("bash", "/dev/null", "CAMUNDA_CUSTOM_ROOT_CERT_PATH"),
        ("sh", "home", "ZEEBE_CLIENT_SSL_ROOT_CERTS_PATH"),
    ],
)
def test_the_shell_file_adds_to_what_the_machine_trusts(shell, home, variable, tmp_path, settings):
    company = Home(tmp_path / "company", tmp_path / "cache")
    company.secrets.mkdir(parents=True)
    company.certificate.parent.mkdir()
    ensure_certificates(company)
    text = render("shell", authority=settings.CA_CERT_FILE.read_text()) + 'echo "$REQUESTS_CA_BUNDLE"\n'
    machine = {"PATH": os.defpath, "HOME": tmp_path / home, "TMPDIR": tmp_path, "JAVA_HOME": tmp_path / "absent"}
    result = subprocess.run(
        [shell, "-euc", text * 2],
        env=machine | {variable: company.certificate},
        capture_output=True,
        text=True,
        check=True,
    )
    first, second = map(Path, result.stdout.splitlines())
    for source in (settings.CA_CERT_FILE, company.certificate, *Path("/etc/ssl/certs").glob("ca-certificates.crt")):
        assert authorities(first) >= authorities(source)
    assert (first.read_text(), result.stderr) == (second.read_text(), "")


def test_the_shell_file_extends_a_bundle_that_curl_prefers(tmp_path, settings):
    text = render("shell", authority=settings.CA_CERT_FILE.read_text()) + 'test "$CURL_CA_BUNDLE" = "$SSL_CERT_FILE"\n'
    machine = {"PATH": os.defpath, "HOME": tmp_path, "JAVA_HOME": tmp_path / "absent", "CURL_CA_BUNDLE": "/dev/null"}
    assert subprocess.run(["sh", "-euc", text], env=machine, check=False).returncode == 0


@pytest.mark.parametrize(
    "defect", ["awk() { return 127; }", 'HOME=/dev/null; mktemp() { echo "$PWD/absent"; return 1; }']
)
def test_a_shell_file_that_cannot_build_its_bundle_keeps_what_was_trusted(defect, tmp_path, settings):
    (tmp_path / "cluster.env").write_text(render("shell", authority=settings.CA_CERT_FILE.read_text()))
    result = subprocess.run(
        ["sh", "-c", f'{defect}; . ./cluster.env; echo "$? $SSL_CERT_FILE"'],
        env={"PATH": os.defpath, "HOME": tmp_path, "JAVA_HOME": tmp_path / "absent", "SSL_CERT_FILE": "own.pem"},
        cwd=tmp_path,
        capture_output=True,
        text=True,
        check=True,
    )
    assert result.stdout == "1 own.pem\n"
    assert "Clients will not trust Flowplane" in result.stderr


@pytest.mark.parametrize("value", ["it's", "$(echo x)", "a\nb", "`id`", "\\", "''", '"'])
def test_a_shell_reads_values_back_unchanged(value):
    script = render("dotenv", region=value) + 'printf %s "$CAMUNDA_CLUSTER_REGION"'
    assert subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=True).stdout == value


@given(st.text(st.characters(exclude_characters="'", codec="utf-8")))
def test_a_value_without_an_apostrophe_is_quoted_verbatim(value):
    assert f"\nexport CAMUNDA_CLUSTER_REGION='{value}'\n" in render("dotenv", region=value)
