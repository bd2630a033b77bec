"""FLOWPLANE_EMAIL_URL."""

import pytest
from django.core.exceptions import ImproperlyConfigured

from config.connections.mail import read_mail_url


@pytest.mark.parametrize(
    ("url", "port", "encryption"),
    [
        ("smtp://u:p@host", 587, "starttls"),
        ("smtp://u:p@host?tls=required&starttls&from=a@b.example", 587, "starttls"),
        ("smtp://host:25", 25, "starttls"),
        ("smtps://u:p@host", 465, "implicit"),
        ("smtp://u:p@host:465", 465, "implicit"),
        ("smtp://relay?tls=false", 25, "none"),
        ("smtp://relay:1025/?tls=Off", 1025, "none"),
    ],
)
def test_port_and_encryption_imply_each_other(url, port, encryption):
    server = read_mail_url(url)
    assert (server.port, server.encryption) == (port, encryption)


def test_email_address_works_as_user_and_ignored_parameters_are_listed():
    server = read_mail_url("smtp://ops@corp.example:a%2Fb+c@host?timeout=3")
    assert (server.user, server.password, server.host) == ("ops@corp.example", "a/b+c", "host")
    assert server.ignored == ("timeout in FLOWPLANE_EMAIL_URL",)


@pytest.mark.parametrize(
    "url",
    [
        "smtp://u:canary/x@host",
        "smtp://u:1?canary=x@host",
        "smtp://u:canary@host?tls=false",
        "smtp://u:canary§@host",
        "smtp://",
        "host",
    ],
)
def test_error_names_the_variable_and_shows_no_secret(url):
    with pytest.raises(ImproperlyConfigured, match=r"^FLOWPLANE_EMAIL_URL ") as error:
        read_mail_url(url)
    assert "canary" not in str(error.value)
