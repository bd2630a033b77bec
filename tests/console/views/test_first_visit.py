"""One button leads from a sign-up to a cluster with the sample, and the demo's link signs in once."""

from dataclasses import replace
from datetime import timedelta

import pytest
from allauth.account.models import EmailAddress
from django.utils import timezone

from common import demo_link
from provisioning import services
from provisioning.models import Cluster, Region
from tenants.models import Organization
from tests.billing.rows import make_price_book
from tests.conftest import WebClient
from tests.console.pages import PASSWORD, page, text_of
from tests.factories import unique
from tests.tenants.mailbox import deliver_all, link_in

pytestmark = pytest.mark.django_db

FIRST_CLUSTER = {"name": "Harbour Coffee", "run_sample": "yes"}
HTMX = {"HX-Request": "true"}


def sign_up(client, **fields):
    client.post("/accounts/signup/", {"email": f"{unique('new')}@example.com", "password1": PASSWORD, **fields})
    return link_in(deliver_all()[-1], "confirm-email")


@pytest.mark.parametrize("fields", [{}, {"next": "/"}], ids=["from the form", "from the bare address"])
def test_one_button_confirms_the_address_and_creates_an_organization_with_a_cluster(client, fields):
    link = sign_up(client, **fields)
    assert "Create cluster and run the sample" in text_of(client, link)

    response = client.post(link, FIRST_CLUSTER, follow=True)

    cluster = Cluster.objects.get(name="Harbour Coffee")
    assert cluster.organization.name == "Harbour Coffee"
    assert response.redirect_chain == [(page("view_sample", cluster.pk), 302)]
    assert "Start the engine" in response.text


def test_another_browser_only_confirms_the_address(client):
    link = sign_up(client)
    other = WebClient()
    assert "run the sample" not in text_of(other, link)

    other.post(link, FIRST_CLUSTER)

    assert "_auth_user_id" not in other.session
    assert not Organization.objects.filter(name="Harbour Coffee").exists()


def test_a_sign_up_with_a_destination_keeps_it(client):
    link = sign_up(client, next="/plans")

    assert "run the sample" not in text_of(client, link)
    assert client.post(link).url == "/plans"


def test_a_bad_name_is_asked_for_again_without_another_mail(client):
    response = client.post(sign_up(client), FIRST_CLUSTER | {"name": "x" * 51})

    assert "This name has 51 characters." in response.text
    assert f'action="{page("organization_new")}"' in response.text
    assert EmailAddress.objects.get(user=client.session["_auth_user_id"]).verified
    assert client.post(page("organization_new"), FIRST_CLUSTER).url.endswith("/view/sample")


@pytest.mark.parametrize(
    ("prepare", "shown"),
    [
        (make_price_book, "Prices are for a running month"),
        (lambda: Region.objects.update(is_open=False), "No region is accepting new clusters."),
    ],
    ids=["price", "refusal"],
)
def test_what_nobody_has_seen_leads_to_the_form(client, prepare, shown):
    prepare()

    response = client.post(sign_up(client), FIRST_CLUSTER, follow=True)

    assert not Cluster.objects.filter(name="Harbour Coffee").exists()
    assert response.context["form"]["name"].value() == "Harbour Coffee"
    assert shown in response.text


def test_only_the_session_that_asked_for_the_sample_waits_for_it(browser, alice, form_data):
    session = browser(alice)
    url = session.confirm(page("cluster_new"), form_data | {"runs_sample": "on"}).url

    assert 'id="sample-progress"' in session.post(url, headers=HTMX).text
    assert 'id="sample-progress"' not in browser(alice).get(url).text


def test_any_unusual_part_of_a_preview_leads_to_the_form(client, monkeypatch):
    preview = services.preview
    monkeypatch.setattr(services, "preview", lambda *it, **named: replace(preview(*it, **named), backups_deleted=1))

    response = client.post(sign_up(client), FIRST_CLUSTER)

    assert response.url.startswith(page("cluster_new"))


def test_a_creation_that_was_not_confirmed_makes_one_dry_run(browser, alice, form_data, monkeypatch):
    runs, preview = [], services.preview
    monkeypatch.setattr(services, "preview", lambda *it, **named: runs.append(it) or preview(*it, **named))

    response = browser(alice).post(page("cluster_new"), form_data)

    assert "you had not seen this preview" in response.text
    assert len(runs) == 1


def test_the_wait_for_the_sample_ends(browser, alice, form_data, monkeypatch):
    session = browser(alice)
    url = session.confirm(page("cluster_new"), form_data | {"runs_sample": "on"}).url
    later = timezone.now() + timedelta(minutes=16)
    monkeypatch.setattr(timezone, "now", lambda: later)

    overview_url = session.post(url, headers=HTMX)["HX-Redirect"]

    assert "The sample was not added in time." in text_of(session, overview_url)
    assert 'id="sample-progress"' not in session.get(url).text


@pytest.fixture
def demo_url(settings, tmp_path, alice):
    settings.MAILBOX_DIR = tmp_path
    return f"/accounts/demo/?key={demo_link.issue(tmp_path, alice.user.email)}&next=/members"


def test_the_demos_link_signs_in_once(client, alice, demo_url):
    assert client.get(demo_url).url == "/members"
    assert client.session["_auth_user_id"] == str(alice.user.pk)
    assert client.get(demo_url).url == "/members"

    other = WebClient()
    assert other.get(demo_url).url == "/accounts/login/?next=/members"
    assert "_auth_user_id" not in other.session


def test_a_new_link_ends_the_earlier_one(client, alice, demo_url, tmp_path):
    demo_link.issue(tmp_path, alice.user.email)

    client.get(demo_url)

    assert "_auth_user_id" not in client.session


def test_the_demos_link_leads_to_no_other_site(client, demo_url):
    assert client.get(demo_url.replace("/members", "https://elsewhere.example/")).url == "/"


def test_an_installation_with_real_mail_has_no_such_link(client, settings, demo_url):
    settings.MAILBOX_DIR = None

    assert client.get(demo_url).status_code == 404
