"""The sign-in settings, as people type them."""

from __future__ import annotations

import pytest
from django.core.exceptions import ImproperlyConfigured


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
        *(
            ({"SIGN_UP_DOMAINS": text}, "SIGN_UP_DOMAINS contains")
            for text in ("*.corp.example", ".corp.example", "ada@corp.example", "https://corp.example", "@", " , ")
        ),
    ],
)
def test_a_bad_setting_is_named(configure, variables, message):
    with pytest.raises(ImproperlyConfigured, match=f"FLOWPLANE_{message}"):
        configure(**variables)
