"""Sessions outlast a rotation of the key that signs them."""

import pytest
from django.contrib.auth import SESSION_KEY

from tenants.auth.session_store import count_earlier_sessions


@pytest.fixture
def client(browser, alice, settings):
    """A browser that signed in before the rotation."""
    client = browser(alice)
    settings.SECRET_KEY_FALLBACKS = [settings.SECRET_KEY]
    settings.SECRET_KEY = "n" * 64
    return client


def test_an_unused_session_needs_the_earlier_key(client, settings):
    assert count_earlier_sessions() == {settings.SECRET_KEY_FALLBACKS[0]: 1}


def test_a_used_session_keeps_its_id_and_needs_only_the_new_key(client, settings):
    session_id = client.session.session_key

    client.get("/")

    settings.SECRET_KEY_FALLBACKS = []
    client.get("/")
    assert client.session.session_key == session_id
    assert SESSION_KEY in client.session


def test_a_changed_password_still_ends_a_session(client, alice):
    alice.user.set_password("another password")
    alice.user.save()

    client.get("/")

    assert SESSION_KEY not in client.session
