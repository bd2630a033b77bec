"""Company sign-in against a real provider, which demands PKCE."""

from __future__ import annotations

import json
import re
import time
from unittest import mock
from urllib.parse import parse_qs, urlsplit
from uuid import uuid4

import jwt
import pytest
import requests
from allauth.account.models import EmailAddress, EmailConfirmationHMAC
from allauth.mfa.totp.internal import auth as totp
from allauth.socialaccount.models import SocialAccount, SocialToken
from django.test import Client
from playwright.sync_api import expect

from tenants.auth import oidc_provider
from tenants.federation import oidc_client
from tenants.models import OutgoingMail, User
from tenants.recovery import may_recover
from tenants.services import sign_in_outages
from tests.e2e.page_checks import PageChecker
from tests.factories import make_membership, make_person
from tests.sign_in.identity_provider import CLIENT_SECRET
from tests.sign_in.visitor import (
    PASSWORD,
    has_account,
    invite,
    new_address,
    new_user,
    path_of,
    sign_in,
    signed_in_as,
    text_of,
)
from tests.sign_in.web_process import running_web
from tests.tenants.accounts import actions_of, code_of
from tests.tenants.transactions import committed
from tools.scratch import free_port
from tools.screenshots import tour

START, CALLBACK = "/accounts/oidc/login/", "/accounts/oidc/callback/"


@pytest.fixture(autouse=True)
def use_provider(database, configure, provider):
    def apply(**variables):
        configure(**provider.variables | variables)

    apply()
    return apply


@pytest.fixture
def visit_provider(provider):
    """Return a function that submits the provider's form, and returns the query that it sends back."""

    def visit(client, form, target=""):
        url = client.get(START, {"next": target})["Location"]
        with requests.Session() as session:
            options = {"verify": str(provider.ca_file), "timeout": 60}
            url = session.get(url, **options).url
            url = session.post(url, form, allow_redirects=False, **options).headers["Location"]
            url = session.get(url, allow_redirects=False, **options).headers["Location"]
        return parse_qs(urlsplit(url).query)

    return visit


@pytest.fixture
def round_trip(visit_provider):
    """Return a function that signs in with these claims in a new browser, and returns the last page."""

    def run(claims, target=""):
        client = Client()
        return client.get(CALLBACK, visit_provider(client, {"claims": json.dumps(claims)}, target), follow=True)

    return run


def claims_of(address, **overrides):
    claims = {"sub": uuid4().hex, "name": "Ada Lovelace", "email": address, "email_verified": True} | overrides
    return {name: value for name, value in claims.items() if value is not None}


def test_the_first_sign_in_creates_an_account_and_stores_no_claim_or_token(round_trip):
    address = new_address()
    assert "Welcome to Flowplane" in round_trip(claims := claims_of(address.upper())).text
    user = User.objects.get(email=address)
    assert not user.has_usable_password()
    assert {"account.created", "account.identity_linked"} <= set(committed(lambda: actions_of(user)))
    identity = SocialAccount.objects.get(user=user)
    assert (identity.extra_data, SocialToken.objects.count()) == ({}, 0)
    assert claims["sub"] not in identity.uid
    assert not committed(OutgoingMail.objects.filter(address=address).exists)


def test_a_known_identity_keeps_its_account_whatever_its_address_becomes(round_trip, use_provider):
    round_trip(claims := claims_of(address := new_address()))
    use_provider(SIGN_UP="closed")
    assert signed_in_as(round_trip(claims | {"email": new_user().email}).client) == address
    User.objects.filter(email=address).update(is_active=False)
    assert path_of(round_trip(claims)) == "/accounts/inactive/"


def test_an_account_follows_a_rename_and_frees_its_former_address(round_trip):
    round_trip(claims := claims_of(former := new_address()))
    user = User.objects.get(email=former)
    committed(lambda: make_membership(make_person().organization, user=user))
    round_trip(claims | {"email": (address := new_address())})
    assert [it.email for it in EmailAddress.objects.filter(user=user)] == [address]
    assert signed_in_as(round_trip(claims_of(former)).client) == former


def test_after_a_rename_to_another_domain_the_next_holder_needs_an_invitation(round_trip):
    round_trip(claims := claims_of(former := new_address()))
    round_trip(claims | {"email": new_address("other.example")})
    user = User.objects.get(email=former)
    assert not may_recover(user, former)
    page = round_trip(claims_of(former), invite(former))
    assert "Accept invitation" in page.text
    assert User.objects.get(email=signed_in_as(page.client)) != user


def test_an_address_that_the_user_has_replaced_is_no_rename(round_trip):
    round_trip(claims := claims_of(former := new_address()))
    private = new_address("home.example")
    for model in (User, EmailAddress):
        model.objects.filter(email=former).update(email=private)
    round_trip(claims)
    assert may_recover(User.objects.get(email=private), private)


def test_a_verified_address_links_an_existing_account(round_trip, use_provider):
    use_provider(SIGN_UP="closed")
    sign_in(address := new_user().email)
    assert signed_in_as(round_trip(claims_of(address)).client) == address
    assert signed_in_as(sign_in(address)) == address
    assert committed(OutgoingMail.objects.filter(address=address, subject_id="identity_linked").exists)


def test_a_recycled_address_does_not_open_the_previous_owners_account(round_trip):
    round_trip(claims := claims_of(address := new_address()))
    page = round_trip(claims_of(address))
    assert (page.status_code, signed_in_as(page.client)) == (403, None)
    assert "linked to another user" in page.text
    assert SocialAccount.objects.filter(user__email=address).count() == 1
    assert signed_in_as(round_trip(claims).client) == address


def test_an_account_is_linked_again_after_a_change_of_provider(round_trip, use_provider, provider):
    round_trip(claims_of(address := new_address()))
    use_provider(OIDC_ISSUER=provider.tls_issuer, OIDC_CA_FILE=str(provider.ca_file))
    assert signed_in_as(round_trip(claims_of(address)).client) == address


def test_only_the_primary_address_links(round_trip):
    EmailAddress.objects.create(user=(user := new_user()), email=(further := new_address()), verified=True)
    page = round_trip(claims_of(further))
    assert (signed_in_as(page.client), "not its primary address" in page.text) == (None, True)
    assert not SocialAccount.objects.filter(user=user).exists()


def test_an_unconfirmed_account_loses_its_earlier_identity(round_trip):
    user = new_user(is_verified=False)
    earlier = SocialAccount.objects.create(user=user, provider="company", uid=f"issuer:{user.pk}")
    round_trip(claims_of(user.email))
    assert SocialAccount.objects.get(user=user) != earlier


def test_whoever_registered_the_address_without_confirming_it_loses_the_password(round_trip):
    address = new_user(is_verified=False).email
    assert signed_in_as(round_trip(claims_of(address)).client) == address
    assert signed_in_as(sign_in(address)) is None


@pytest.mark.parametrize(
    ("claims", "trusted", "is_linked"),
    [
        ({"email_verified": "true"}, "", True),
        ({"email_verified": False}, "corp.example", False),
        ({"email_verified": "false"}, "", False),
        ({"email_verified": None}, "", False),
        ({"email_verified": None}, "other.example", False),
        ({"email_verified": None}, "corp.example", True),
        ({"email_verified": None, "xms_edov": True}, "", True),
        ({"email_verified": None, "xms_edov": False}, "corp.example", False),
    ],
)
def test_only_a_verified_address_links(round_trip, use_provider, claims, trusted, is_linked):
    use_provider(OIDC_TRUSTED_DOMAINS=trusted)
    page = round_trip(claims_of(address := new_user().email, **claims))
    assert signed_in_as(page.client) == (address if is_linked else None)
    assert ("does not confirm" in page.text) is not is_linked


def test_the_operator_can_override_an_unverified_address_at_trusted_domains(round_trip, use_provider):
    use_provider(OIDC_TRUSTED_DOMAINS="corp.example", OIDC_TRUST_UNVERIFIED="on")
    assert signed_in_as(round_trip(claims_of(address := new_address(), email_verified=False)).client) == address
    assert "does not confirm" in round_trip(claims_of(new_address("other.example"), email_verified=False)).text


def test_required_claims_apply_to_every_sign_in(round_trip, use_provider):
    use_provider(OIDC_REQUIRED_CLAIMS="hd = corp.example; groups=staff;")
    claims = claims_of(address := new_address(), groups=["all", "staff"])
    assert signed_in_as(round_trip(claims | {"hd": "corp.example"}).client) == address
    page = round_trip(claims)
    assert (signed_in_as(page.client), "required value of “hd”" in page.text) == (None, True)


@pytest.mark.parametrize("address", [None, "", "ada", ["ada@corp.example"], "\N{KELVIN SIGN}im@corp.example"])
def test_a_missing_address_is_explained(round_trip, address):
    assert "no valid e-mail address" in round_trip(claims_of(address)).text


@pytest.mark.parametrize(
    ("variables", "reason"),
    [
        ({"SIGN_UP": "closed"}, "no new accounts"),
        ({"SIGN_UP": "invitation"}, "need an invitation"),
        ({"SIGN_UP_DOMAINS": "other.example"}, "only addresses at other.example"),
    ],
)
def test_the_sign_up_rules_apply(round_trip, use_provider, variables, reason):
    use_provider(**variables)
    assert reason in round_trip(claims_of(address := new_address())).text
    assert not has_account(address)


def test_an_invited_address_needs_no_link(round_trip, use_provider):
    use_provider(SIGN_UP="invitation")
    link = invite(address := new_address())
    assert path_of(round_trip(claims_of(address))) == link


def test_the_provider_does_not_replace_an_operators_second_factor(round_trip, monkeypatch, settings):
    monkeypatch.setattr(totp, "yield_hotp_counters_from_time", lambda: [1])
    settings.MFA_TOTP_PERIOD = 3600
    operator = new_user(is_staff=True)
    claims = claims_of(operator.email)
    assert "Set up a second factor" in round_trip(claims).text
    totp.TOTP.activate(operator, secret := totp.generate_totp_secret())
    client = round_trip(claims, "/operator/").client
    assert signed_in_as(client) is None
    assert not re.search(r"\btoken\b|Lovelace", json.dumps(dict(client.session)))
    assert path_of(client.post("/accounts/2fa/authenticate/", code_of(secret), follow=True)) == "/operator/"


def test_an_operator_without_a_password_needs_a_recent_sign_in_for_the_first_factor(
    round_trip, visit_provider, configure, provider
):
    set_up = "/accounts/2fa/totp/activate/"
    client = round_trip(claims := claims_of(new_user(is_staff=True, password=None).email)).client
    session = client.session
    session["account_authentication_methods"][-1]["at"] -= 301
    session.save()
    for path in (set_up, "/accounts/2fa/webauthn/add/", "/accounts/password/set/", "/accounts/email/"):
        for send in (client.get, client.post):
            assert f"{START}?next={path}" in send(path, follow=True).text
    configure()
    assert "Forgot your password?" in client.get(set_up, follow=True).text
    configure(**provider.variables)
    page = client.get(CALLBACK, visit_provider(client, {"claims": json.dumps(claims)}, set_up), follow=True)
    assert (page.status_code, path_of(page)) == (200, set_up)


def test_passwords_can_be_reserved_for_operators(round_trip, use_provider):
    use_provider(OIDC_ONLY="on")
    user, operator, client = new_user(), new_user(is_staff=True), Client()
    assert "Use company sign-in" in client.post("/accounts/login/", {"login": user.email, "password": PASSWORD}).text
    assert signed_in_as(client) is None
    assert signed_in_as(sign_in(operator.email)) == operator.email
    assert signed_in_as(round_trip(claims_of(user.email)).client) == user.email
    link = invite(address := new_address())
    assert all("/accounts/signup/" not in client.get(path).text for path in ("/accounts/login/", link))
    client.post("/accounts/signup/", {"email": address, "password1": PASSWORD, "next": link})
    assert not has_account(address)


@pytest.mark.parametrize("is_operator", [False, True])
def test_an_earlier_sign_up_gives_no_way_around_the_provider(use_provider, is_operator):
    (client := Client()).post("/accounts/signup/", {"email": (address := new_address()), "password1": PASSWORD})
    User.objects.filter(email=address).update(is_staff=is_operator)
    use_provider(OIDC_ONLY="on")
    page = client.post(f"/accounts/confirm-email/{EmailConfirmationHMAC(EmailAddress.objects.get(email=address)).key}/")
    assert signed_in_as(client) == (address if is_operator else None)
    assert EmailAddress.objects.get(email=address).verified is is_operator
    assert ("Sign in with Corp ID instead" in page.text) is not is_operator


def test_an_own_ca_is_trusted_and_a_subject_belongs_to_its_issuer(round_trip, use_provider, provider, caplog):
    round_trip(claims := claims_of(new_address()))
    use_provider(OIDC_ISSUER=provider.tls_issuer)
    assert Client().get(START).status_code == 503
    assert "CERTIFICATE_VERIFY_FAILED" in caplog.text
    use_provider(OIDC_ISSUER=provider.tls_issuer, OIDC_CA_FILE=str(provider.ca_file))
    assert signed_in_as(round_trip(claims | {"email": (other := new_address())}).client) == other


@pytest.mark.parametrize(
    ("changes", "is_accepted"),
    [
        ({}, True),
        ({"iss": "https://other.example"}, False),
        ({"iss": None}, False),
        ({"aud": "other"}, False),
        ({"aud": None}, False),
        ({"exp": 1}, False),
        ({"exp": None}, False),
        ({"aud": ["flowplane", "other"], "azp": "flowplane"}, True),
        ({"aud": ["flowplane", "other"], "azp": "other"}, False),
        ({"azp": "other"}, False),
        ({"sub": None}, False),
        ({"sub": ""}, False),
        ({"sub": 42}, True),
        ({"iat": 2**32 - 1}, True),
    ],
)
def test_an_id_token_must_be_current_and_meant_for_this_client(provider, changes, is_accepted):
    claims = claims_of(address := new_address(), **{"iss": provider.issuer, "aud": "flowplane", "exp": 2**32} | changes)
    assert sign_in_with_token(claims) == ((302, address) if is_accepted else (503, None))


def test_an_id_token_works_once(provider):
    claims = claims_of(new_address(), iss=provider.issuer, aud="flowplane", exp=2**32, jti=uuid4().hex)
    assert sign_in_with_token(claims) == (302, claims["email"])
    assert sign_in_with_token(claims) == (503, None)


def test_an_operators_provider_may_have_a_private_address(round_trip, settings):
    settings.OUTBOUND_PRIVATE_NETWORKS = []
    address = new_address()
    assert signed_in_as(round_trip(claims_of(address)).client) == address


def sign_in_with_token(claims):
    """The real provider issues no wrong token, so this replaces the token endpoint's answer."""
    answer = {"access_token": "unused", "id_token": jwt.encode(claims, jwt.Key.load("k" * 32, "HS256"))}
    client = Client()
    state = parse_qs(urlsplit(client.get(START)["Location"]).query)["state"]
    with mock.patch.object(oidc_client.Client, "_request_tokens", return_value=answer):
        page = client.get(CALLBACK, {"state": state, "code": "unused"})
    return page.status_code, signed_in_as(client)


def test_denied_consent_is_explained_and_keeps_the_destination(visit_provider):
    page = (client := Client()).get(CALLBACK, visit_provider(client, {"deny": ""}, "/members"))
    assert "cancelled or denied" in page.text
    assert "/accounts/login/?next=/members" in page.text


def test_an_answer_works_once_and_only_in_the_browser_that_asked(visit_provider):
    answer = visit_provider(client := Client(), {"claims": json.dumps(claims_of(new_address()))}, "//evil.example")
    assert "has expired" in Client().get(CALLBACK, answer).text
    assert client.get(CALLBACK, answer)["Location"] == "/"
    assert "has expired" in client.get(CALLBACK, answer).text


def test_a_provider_that_is_down_is_explained(visit_provider, use_provider, caplog):
    answer = visit_provider(client := Client(), {"claims": json.dumps(claims_of(new_address()))})
    use_provider(OIDC_ISSUER=f"http://127.0.0.1:{free_port()}")
    for page in (client.get(CALLBACK, answer), client.get(START)):
        assert (page.status_code, "Company sign-in is unavailable" in text_of(page)) == (503, True)
    assert "Connection refused" in caplog.text
    assert signed_in_as(sign_in(address := new_user().email)) == address


@pytest.mark.parametrize(("path", "status", "seconds"), [("", 302, 300), ("/missing", 503, 5)])
def test_discovery_is_remembered_and_so_is_its_failure(use_provider, provider, monkeypatch, path, status, seconds):
    use_provider(OIDC_ISSUER=provider.issuer + path)
    monkeypatch.setattr(oidc_provider, "_discoveries", {})
    with mock.patch.object(requests.Session, "send", autospec=True, side_effect=requests.Session.send) as send:
        for now, fetches in ((0, 1), (seconds - 1, 1), (seconds, 2)):
            monkeypatch.setattr(oidc_provider, "monotonic", lambda now=now: now)
            assert (Client().get(START).status_code, send.call_count) == (status, fetches)


def test_wrong_settings_are_named_in_the_log(round_trip, use_provider, provider, caplog):
    use_provider(OIDC_CLIENT_SECRET=f"{CLIENT_SECRET}x")
    assert round_trip(claims_of(new_address())).status_code == 503
    assert "invalid_client. Check FLOWPLANE_OIDC_CLIENT_ID" in caplog.text
    use_provider(OIDC_ISSUER=provider.issuer.replace("127.0.0.1", "localhost"))
    assert Client().get(START).status_code == 503
    assert f"but the provider says '{provider.issuer}'" in caplog.text
    assert CLIENT_SECRET not in caplog.text


def test_without_a_provider_there_is_no_button_and_no_page(configure):
    configure()
    assert START not in Client().get("/accounts/login/").text
    assert {Client().get(path).status_code for path in (START, CALLBACK, "/accounts/3rdparty/")} == {404}


@pytest.fixture
def web_url(provider):
    """Run a real web process that admits only invited users, and only through the provider."""
    with running_web(provider.web_url, **provider.variables, SIGN_UP="invitation", OIDC_ONLY="on") as url:
        yield url


@pytest.mark.browser
def test_an_invitation_survives_the_round_trip_in_a_real_browser(web_url):
    link = invite(address := new_address())
    invite(address)  # without the link, the console would show this newer one
    with tour.browser() as context:
        page, errors = context.new_page(), []
        page.on("console", lambda message: errors.append(message.text) if message.type == "error" else None)
        checker = PageChecker(tour.BrowserUser(page, web_url))
        for path in ("/accounts/login/", "/accounts/signup/", link):
            page.goto(web_url + path)
            checker.check()
        page.get_by_role("link", name="Sign in with Corp ID").click()
        page.get_by_label("Claims").fill(json.dumps(claims_of(address)))
        page.get_by_role("button", name="Allow").click()
        expect(page).to_have_url(web_url + link)
        page.get_by_role("button", name="Accept invitation").click()
        expect(page.get_by_text("Welcome to Organization")).to_be_visible()
        assert errors == []
        page.goto("about:blank")  # a page whose bell finds no session would reload itself
        context.clear_cookies()
        page.goto(web_url + CALLBACK)
        expect(page.get_by_role("link", name="Back to sign-in")).to_be_visible()
        checker.check()
    assert checker.findings == []


def test_a_client_that_is_registered_for_basic_authentication_signs_in(use_provider, round_trip):
    use_provider(OIDC_CLIENT_ID="only-basic")
    address = new_address()
    assert signed_in_as(round_trip({"sub": uuid4().hex, "email": address, "email_verified": True}).client) == address


@pytest.mark.parametrize("fault", ["down", "secret", "code"])
def test_only_the_providers_fault_raises_an_alert(use_provider, round_trip, visit_provider, fault, monkeypatch):
    # Parallel tests share the database.
    monkeypatch.setattr(sign_in_outages, "_KEY", uuid4().hex)
    if fault == "down":
        use_provider(OIDC_ISSUER=f"https://127.0.0.1:{free_port()}")
        Client().get(START)
    elif fault == "secret":
        use_provider(OIDC_CLIENT_SECRET="expired")
        round_trip(claims_of(new_address()))
    else:
        answer = visit_provider(client := Client(), {"claims": json.dumps(claims_of(new_address()))})
        client.get(CALLBACK, answer | {"code": "invented"})
    assert committed(sign_in_outages.is_failing) is (fault != "code")
    use_provider()
    round_trip(claims_of(new_address()))
    assert not committed(sign_in_outages.is_failing)


@pytest.mark.parametrize("is_operator", [False, True])
def test_reserving_passwords_for_operators_ends_the_sessions_of_the_others(use_provider, is_operator):
    client = sign_in(new_user(is_staff=is_operator).email)
    use_provider(OIDC_ONLY="on")

    client.get("/api/v1/me")

    assert bool(signed_in_as(client)) is is_operator


@pytest.mark.parametrize(("hours", "status"), [(11, 200), (13, 401)])
def test_a_session_from_the_provider_lasts_twelve_hours(round_trip, hours, status):
    client = round_trip(claims_of(new_address())).client

    with mock.patch("time.time", return_value=time.time() + hours * 3600):
        assert client.get("/api/v1/me").status_code == status
