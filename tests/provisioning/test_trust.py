"""Trust files hold the installation's authority and all public ones, and never a key."""

import ssl

import certifi
import pytest

from config.monitoring import metrics
from provisioning import trust
from tests.provisioning.backends.conftest import make_authority


def authorities(**source):
    return set(ssl.create_default_context(**source).get_ca_certs(binary_form=True))


@pytest.fixture
def authority(tmp_path, settings):
    file = settings.CA_CERT_FILE.read_text() + settings.CA_KEY_FILE.read_text()
    settings.CA_CERT_FILE = tmp_path / "with-key.pem"
    settings.CA_CERT_FILE.write_text(file, newline="\r\n")
    return settings.CA_CERT_FILE


def test_the_files_can_be_downloaded_anonymously(authority, anonymous, db):
    files = {
        name: anonymous.get(f"/api/v1/trust/{name}", headers={"Accept": media_type}).content
        for name, media_type in trust.MEDIA_TYPES.items()
    }
    expected = authorities(cafile=authority) | authorities(cafile=certifi.where())
    assert authorities(cadata=files[trust.AUTHORITY].decode()) == authorities(cafile=authority)
    assert authorities(cadata=files[trust.BUNDLE].decode()) >= expected
    assert all(certificate in files[trust.TRUST_STORE] for certificate in expected)
    assert b"PRIVATE KEY" not in b"".join(files.values())
    authority.unlink()
    assert "cannot read its authority’s certificate" in anonymous.get("/api/v1/trust/ca.pem").json()["detail"]


def test_published_files_count_only_for_the_current_authority(authority):
    assert trust.published_folder(authority) is None
    trust.publish(authority)
    assert {file.name for file in trust.published_folder(authority).iterdir()} == set(trust.MEDIA_TYPES)
    authority.write_text(certifi.contents())
    assert trust.published_folder(authority) is None


def test_an_unwritable_folder_is_not_an_error(authority):
    authority.with_name("flowplane-trust").touch()
    trust.publish(authority)
    assert trust.published_folder(authority) is None


def test_the_time_left_to_the_authority_is_a_metric(settings, tmp_path):
    def days_left():
        return round(next(metrics._authority()).samples[0].value / 86_400)

    settings.CA_CERT_FILE = tmp_path / "ca.pem"
    assert days_left() == 0
    make_authority(tmp_path)
    assert days_left() == 3650
