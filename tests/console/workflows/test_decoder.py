"""The setting of the endpoint that decodes variables.

tests/console/workflows/test_view_pages.py has its effect on a page.
"""

import pytest

from tenants.roles import Role
from tests.console.pages import page
from tests.factories import make_person


@pytest.fixture
def url(orders):
    return page("view_decoder", orders.row.pk)


def endpoint_of(session, url):
    return session.get(url).context["form"]["endpoint"].value()


@pytest.mark.parametrize(
    ("typed", "saved"),
    [
        (" Codec.Example.com/decode?team=a#x ", "https://codec.example.com/decode?team=a"),
        ("HTTPS://bücher.example:8443", "https://xn--bcher-kva.example:8443"),
        ("127.0.0.1:8765", "http://127.0.0.1:8765"),
        ("", ""),
    ],
)
def test_an_address_is_taken_as_people_type_it(browser, alice, url, typed, saved):
    session = browser(alice)
    session.post(url, {"endpoint": "earlier.example"})
    assert session.post(url, {"endpoint": typed}).status_code == 302
    assert endpoint_of(session, url) == saved


@pytest.mark.parametrize(
    ("typed", "sentence"),
    [
        ("http://codec.example.com", "must start with https://"),
        ("https://*.example.com", "Enter an address such as"),
        ("https://codec.example; script-src *", "Enter an address such as"),
        ("https://me:secret@codec.example", "Enter an address such as"),
        ("codec.example:port", "Enter an address such as"),
        ("testserver:8443", "own host"),
    ],
)
def test_other_addresses_are_refused(browser, alice, url, typed, sentence):
    response = browser(alice).post(url, {"endpoint": typed})
    assert (response.status_code, sentence in response.text, "decoder" in response.cookies) == (422, True, False)


def test_neither_a_link_nor_another_users_cookie_sets_it(browser, acorn, alice, bob, url):
    own, other = browser(alice), browser(bob)
    assert endpoint_of(own, f"{url}?endpoint=codec.example") == endpoint_of(own, url) == ""
    own.cookies["decoder"] = other.post(url, {"endpoint": "codec.example"}).cookies["decoder"].value
    assert (endpoint_of(own, url), endpoint_of(other, url)) == ("", "https://codec.example")
    assert browser(make_person(acorn, role=Role.VIEWER)).post(url, {"endpoint": "codec.example"}).status_code == 403
