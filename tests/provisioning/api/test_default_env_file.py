"""The default env file of an installation whose CA lies in a read-only folder, as on Kubernetes."""

import os
import shutil
import ssl
import subprocess
import tempfile
from io import StringIO
from pathlib import Path

import certifi
import pytest
from dotenv import dotenv_values

from tests.provisioning.api.conftest import CLUSTERS, set_endpoint

pytestmark = pytest.mark.django_db
# Each of these replaces a program's authorities. Flowplane 0.1.0 set them all, so programs rely on them.
REPLACING = ("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "REQUESTS_CA_BUNDLE", "SSL_CERT_FILE")


def authorities(file):
    return set(ssl.create_default_context(cafile=file).get_ca_certs(binary_form=True))


@pytest.fixture
def pod(settings, tmp_path, monkeypatch):
    """The web process's temporary folder. Nothing is published next to the CA."""
    settings.CA_CERT_FILE = Path(shutil.copy(settings.CA_CERT_FILE, tmp_path / "authority.crt"))
    (tmp_path / "pod").mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path / "pod"))
    return tmp_path / "pod"


@pytest.fixture
def download(api, alice, cluster, pod):
    set_endpoint(cluster)
    client = api(alice)
    return lambda: client.get(f"{CLUSTERS}/{cluster.pk}/env-file").text


def test_a_parser_gets_a_bundle_with_the_public_authorities(download, settings):
    values = dotenv_values(stream=StringIO(download()))
    assert values["ZEEBE_CA_CERTIFICATE_PATH"] == str(settings.CA_CERT_FILE)
    assert all(name.isupper() and name.isidentifier() for name in values)
    for name in REPLACING:
        assert authorities(values[name]) >= authorities(settings.CA_CERT_FILE) | authorities(certifi.where())


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_a_shell_on_another_machine_builds_its_own_bundle(download, settings, pod, tmp_path, shell):
    (tmp_path / "dotenv.env").write_text(download())
    shutil.rmtree(pod)
    machine = {"PATH": os.defpath, "HOME": tmp_path, "JAVA_HOME": pod, "CURL_CA_BUNDLE": certifi.where()}
    command = [shell, "-euc", ". ./dotenv.env; env"]
    output = subprocess.run(command, cwd=tmp_path, env=machine, capture_output=True, text=True, check=True).stdout
    values = dict(line.split("=", 1) for line in output.splitlines())
    assert authorities(values["ZEEBE_CA_CERTIFICATE_PATH"]) == authorities(settings.CA_CERT_FILE)
    for name in REPLACING:
        assert authorities(values[name]) >= authorities(settings.CA_CERT_FILE) | authorities(certifi.where())


def test_a_folder_that_someone_else_planted_is_not_trusted(download, pod, tmp_path):
    (pod / f"flowplane-trust-{os.geteuid()}").symlink_to(tmp_path)
    assert not dotenv_values(stream=StringIO(download())).keys() & set(REPLACING)
