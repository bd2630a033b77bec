"""OpenSSL accepts an engine's certificate, whichever tool has created the authority."""

import subprocess

import pytest

from common.errors import Permanent
from provisioning.backends.engine.tls import KeyPair, ensure_key_pair, load_authority
from tests.provisioning.backends.conftest import make_authority


@pytest.mark.parametrize("identifier", ["hash", "0123456789abcdef", "none"])
def test_a_certificate_is_valid_with_any_key_identifier_of_its_authority(tmp_path, identifier):
    def openssl(arguments):
        subprocess.run(["openssl", *arguments.split()], cwd=tmp_path, check=True)

    openssl(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=Authority -keyout ca.key -out ca.pem "
        f"-addext subjectKeyIdentifier={identifier} -addext authorityKeyIdentifier=none"
    )
    authority = load_authority(tmp_path / "ca.pem", tmp_path / "ca.key")
    (tmp_path / "engine.pem").write_bytes(ensure_key_pair(KeyPair(b"", b""), authority, ["engine.example"]).chain)
    openssl("verify -CAfile ca.pem engine.pem")


def test_a_certificate_passes_the_strict_checks_of_a_client_in_python(tmp_path):
    make_authority(tmp_path)
    authority = load_authority(tmp_path / "ca.pem", tmp_path / "ca.key")
    (tmp_path / "engine.pem").write_bytes(ensure_key_pair(KeyPair(b"", b""), authority, ["engine.example"]).chain)

    command = "openssl verify -x509_strict -CAfile ca.pem engine.pem"
    verified = subprocess.run(command.split(), cwd=tmp_path, capture_output=True, text=True, check=False)

    assert verified.stdout == "engine.pem: OK\n", verified.stderr


def test_a_key_that_does_not_match_the_first_certificate_is_refused(tmp_path):
    make_authority(tmp_path)
    other_key = (tmp_path / "ca.key").rename(tmp_path / "other.key")
    make_authority(tmp_path)

    with pytest.raises(Permanent, match="does not match its certificate"):
        load_authority(tmp_path / "ca.pem", other_key)
