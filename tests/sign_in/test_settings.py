"""The sign-in settings, as people type them."""

from __future__ import annotations

import pytest
from django.core.exceptions import ImproperlyConfigured

CLIENT = {"OIDC_ISSUER": "https://id.example", "OIDC_CLIENT_ID": "flowplane", "OIDC_CLIENT_SECRET": "hunter2"}


@pytest.mark.parametrize("ending", ["", "/", "/.well-known/openid-configuration"])
def test_the_issuer_is_normalized_and_the_secret_hidden(configure, settings, ending):
    configure(**CLIENT | {"OIDC_ISSUER": f"https://id.example/realms/corp{ending}"})
    assert settings.SIGN_IN.oidc.issuer == "https://id.example/realms/corp"
    assert "hunter2" not in repr(settings.SIGN_IN)


def test_domains_are_normalized(configure, settings):
    configure(SIGN_UP=" Invitation ", SIGN_UP_DOMAINS="@Corp.Example; bücher.example. corp.example,\n")
    assert settings.SIGN_IN.sign_up == "invitation"
    assert settings.SIGN_IN.sign_up_domains == ("corp.example", "xn--bcher-kva.example")


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"MFA": "off", "OPERATOR_MFA": "on"}, "OPERATOR_MFA is on, but"),
        ({"SIGN_UP": "off"}, "SIGN_UP is “off”, but must be one of"),
        ({"SIGN_UP": "domain"}, "SIGN_UP_DOMAINS must be set"),
        ({"SIGN_UP": "open", "SIGN_UP_DOMAINS": "corp.example"}, "SIGN_UP is open, but"),
        ({"OIDC_ISSUER": "https://id.example", "OIDC_CLIENT_SECRET": "hunter2"}, "OIDC_CLIENT_ID must be set"),
        ({"OIDC_ONLY": "on"}, "OIDC_ISSUER must be set"),
        (CLIENT | {"OIDC_ISSUER": "id.example"}, "OIDC_ISSUER is “id.example”"),
        (CLIENT | {"OIDC_ISSUER": "http://id.example"}, "OIDC_ISSUER .* must start with https"),
        (CLIENT | {"OIDC_CA_FILE": "/nonexistent"}, "OIDC_CA_FILE must name"),
        (CLIENT | {"OIDC_CA_FILE": __file__}, "OIDC_CA_FILE must name"),
        (CLIENT | {"OIDC_REQUIRED_CLAIMS": "hd"}, "OIDC_REQUIRED_CLAIMS contains"),
        (CLIENT | {"OIDC_TRUST_UNVERIFIED": "on"}, "OIDC_TRUST_UNVERIFIED needs"),
        (CLIENT | {"OIDC_TRUSTED_DOMAINS": "*"}, "OIDC_TRUSTED_DOMAINS contains"),
        *(
            ({"SIGN_UP_DOMAINS": text}, "SIGN_UP_DOMAINS contains")
            for text in ("*.corp.example", ".corp.example", "ada@corp.example", "https://corp.example", "@", " , ")
        ),
    ],
)
def test_a_bad_setting_is_named(configure, variables, message):
    with pytest.raises(ImproperlyConfigured, match=f"FLOWPLANE_{message}"):
        configure(**variables)
