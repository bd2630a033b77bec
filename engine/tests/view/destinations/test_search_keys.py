"""A search export signs with the tenant's AWS key, and with no other."""

import msgspec
import pytest
from flowplane_engine.view.destinations.search.settings import SearchDestination

from flowplane_shared.addresses import parse_url

URL = "https://search-a.eu-west-1.es.amazonaws.com"
KEY = {"aws_access_key_id": " TENANT\n", "aws_secret_access_key": "hidden ", "aws_session_token": "to\nken"}


@pytest.mark.parametrize("url", [URL, "https://search-a.aos.eu-west-1.on.aws/"])
def test_a_pasted_key_signs_for_the_region_in_the_url(url):
    headers = SearchDestination(url=url, **KEY).clean().authorize("GET", parse_url(url), b"")
    assert f"=TENANT/{headers['x-amz-date'][:8]}/eu-west-1/es/" in headers["authorization"]
    assert headers["x-amz-security-token"] == "token"


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (dict.fromkeys(KEY, "") | {"aws_region": "eu-west-1"}, "with its secret"),
        ({"aws_access_key_id": "OTHER"}, "with its secret"),
        ({"aws_session_token": "ä"}, "ASCII"),
        ({"username": "ann"}, "only one kind"),
        ({"url": "https://other.test"}, "again"),
        ({"url": "https://other.test", **KEY}, "AWS region"),
        ({"url": URL.replace(".es.", ".aoss."), **KEY}, "Serverless"),
    ],
)
def test_a_wrong_change_is_refused(given, words):
    with pytest.raises(ValueError, match=words):
        SearchDestination(url=URL, **KEY).clean().change(given).clean()


def test_one_way_to_sign_in_replaces_the_other():
    signed = SearchDestination(url=URL, username="ann", password="x").change(KEY).clean()
    assert signed.describe() == {"origin": URL, "authentication": "aws", "index_prefix": "flowplane"}
    assert b"aws_" not in msgspec.json.encode(signed.change({"api_key": "new"}).clean())


def test_a_url_may_have_the_user_and_password():
    pasted, wanted = URL.replace("//", "//ann:p%40s:s@"), SearchDestination(url=URL, username="ann", password="p@s:s")
    assert SearchDestination(url=pasted).clean() == wanted
    assert SearchDestination(url="https://other.test", api_key="old").change({"url": pasted}).clean() == wanted
    with pytest.raises(ValueError, match="again"):
        wanted.change({"url": "https://ann@other.test"})
