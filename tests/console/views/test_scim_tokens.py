"""The limits that the console proposes for a directory's token."""

import pytest

from tenants.services.federation import scim_tokens

pytestmark = pytest.mark.django_db


def test_a_first_token_proposes_no_cluster(alice, browser):
    form = browser(alice).get("/scim-tokens").context["form"]

    assert form["is_limited"].value()
    assert not form["stages"].value()


def test_a_second_token_proposes_what_the_first_has(alice, browser):
    scim_tokens.create_token(actor=alice.actor, name="Directory")

    assert not browser(alice).get("/scim-tokens").context["form"]["is_limited"].value()
