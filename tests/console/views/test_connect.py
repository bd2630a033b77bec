"""The Connect page leads from a new cluster to its first connection."""

from __future__ import annotations

import re
from urllib.parse import unquote

import pytest
from django.contrib.sessions.models import Session

from provisioning.models import Cluster
from provisioning.services import access
from tenants import tokens
from tenants.models import Credential
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.factories import make_person
from tests.provisioning.rows import make_healthy

OFFER = "Create first credential"
SEEN = "We have seen your first connection"


@pytest.fixture
def ready(orders):
    make_healthy(orders.row)
    Cluster.objects.update(endpoint_grpc="orders.nowhere.example:26500", endpoint_rest="")
    return orders.row.pk


def test_a_new_cluster_offers_its_first_credential_and_shows_the_secret_once(browser, alice, ready) -> None:
    session, url = browser(alice), page("cluster_connect", ready)
    assert url in text_of(session, page("cluster_live", ready))
    assert OFFER in text_of(session, url)
    response = session.post(url, {"_submission": "1"})
    assert response.headers["Cache-Control"] == "no-store"
    env_file = unquote(re.search(r'id="first-env-file"[^>]*octet-stream,([^"]*)', response.content.decode())[1])
    (secret,) = re.findall(r"ZEEBE_CLIENT_SECRET='(fps_\w+)'", env_file)

    reloaded = session.post(url, {"_submission": "1"}, follow=True).content.decode()
    assert "cannot be shown again" in reloaded
    assert "already exists" in session.post(url, {"_submission": "2"}, follow=True).content.decode()
    assert Credential.objects.count() == 1
    later = [reloaded, *(text_of(session, page(name, ready)) for name in ("cluster", "cluster_connect"))]
    assert not any(secret in text or OFFER in text for text in later)
    assert secret not in str([row.get_decoded() for row in Session.objects.all()]) + str(session.cookies)


def test_the_creator_gets_a_credential_only_by_asking_for_it(browser, alice, form_data) -> None:
    session = browser(alice)
    url = session.confirm(page("cluster_new"), form_data)["Location"] + "/connect"
    waiting = text_of(session, url)
    assert ("Start the engine" in waiting, OFFER in waiting) == (True, False)
    Cluster.objects.update(endpoint_grpc="payments.nowhere.example:26500")
    text = text_of(session, url)
    assert (OFFER in text, f'hx-post="{url}"' in text) == (True, False)
    assert not Credential.objects.exists()


def test_the_page_waits_for_the_endpoint(browser, alice, orders) -> None:
    session, url = browser(alice), page("cluster_connect", orders.row.pk)
    live = page("cluster_connect_live", orders.row.pk) + "?starting"
    assert OFFER not in text_of(session, page("cluster", orders.row.pk))
    assert "has no address yet" in session.post(url, {"_submission": "1"}, follow=True).content.decode()
    assert not Credential.objects.exists()
    assert live in text_of(session, url)
    assert "HX-Refresh" not in session.get(live).headers
    Cluster.objects.update(endpoint_grpc="orders.nowhere.example:26500")
    assert session.get(live).headers["HX-Refresh"] == "true"
    assert live not in text_of(session, url)


def test_a_token_of_any_credential_is_the_first_connection_and_ends_the_polling(browser, alice, ready) -> None:
    session, live = browser(alice), page("cluster_connect_live", ready)
    used, _ = (access.create_credential(actor=alice.actor, cluster_id=ready, name=name) for name in ("used", "newer"))
    waiting = text_of(session, live)
    assert SEEN not in waiting
    assert live in waiting
    tokens.issue_token(
        client_id=used.credential.client_id, client_secret=used.secret, audience=str(ready), source_address="192.0.2.7"
    )
    seen = text_of(session, live)
    assert SEEN in seen
    assert "“used”" in seen
    assert live not in seen


@pytest.mark.parametrize("role", [Role.VIEWER, Role.BILLING])
def test_a_reader_gets_the_samples_but_no_credential(browser, acorn, ready, role) -> None:
    session, url = browser(make_person(acorn, role=role)), page("cluster_connect", ready)
    text = text_of(session, url)
    assert "greet.py" in text
    assert ("No connection yet" in text) == (role is Role.VIEWER)
    assert OFFER not in text + text_of(session, page("cluster", ready))
    assert session.post(url, {"_submission": "1"}).status_code == 403


def test_the_curl_sample_needs_a_rest_endpoint(browser, alice, ready) -> None:
    session, url = browser(alice), page("cluster_connect", ready)
    assert "greet.sh" not in text_of(session, url)
    Cluster.objects.update(endpoint_rest="https://orders.nowhere.example:26500")
    assert "greet.sh" in text_of(session, url)


def test_a_camunda_7_client_without_a_login_learns_how_to_connect(browser, alice, ready) -> None:
    Cluster.objects.update(endpoint_rest="https://orders.nowhere.example")
    session = browser(alice)

    text = text_of(session, page("cluster_connect", ready))

    assert "https://CLIENT_ID:CLIENT_SECRET@CLUSTER/engine-rest" in text
    address, anchor = re.search(r'href="([^"#]*camunda7-rest[^"#]*)#([^"]*)"', text).groups()
    assert f'id="{anchor}"' in text_of(session, address)
