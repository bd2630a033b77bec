"""A link to a document ends with the tokens of its time."""

import hmac
from types import SimpleNamespace

import pytest
from flowplane_engine.node.gateway.calls.attachments import find_former_audience, sign_link
from tests.node.gateway.tokens import Issuer
from tests.node.process import NodeProcess
from tests.node.rest.client import Rest, result_of


def test_each_audience_has_other_signatures_and_the_first_also_takes_those_of_release_1_7():
    document = SimpleNamespace(link_secret=b"secret")
    assert sign_link(document, 7, find_former_audience("c/1")) == hmac.digest(b"secret", b"7", "sha256").hex()
    assert len({sign_link(document, 7, audience) for audience in ("c/1", "c/2", "c/3", "copy/1", "copy/2")}) == 5


@pytest.mark.product
def test_a_link_outlasts_a_recovery_but_neither_a_revocation_of_access_nor_a_change_of_cluster(tmp_path):
    issuer, document, links = Issuer(tmp_path / "keys.json"), None, []
    for audiences, statuses in (
        (["c/1"], [200]),
        (["other/1"], [404, 200]),
        (["c/2", "--earlier-audiences", "c/1"], [200, 404, 200]),
        (["c/3"], [404, 404, 404, 200]),
    ):
        options = "--token-keys", str(issuer.path), "--audience", *audiences
        with NodeProcess(tmp_path / "data", *options) as node, Rest(node.port) as rest, Rest(node.port) as stranger:
            rest.http.headers["Authorization"] = f"Bearer {issuer.token(aud=audiences[0])}"
            document = document or rest.upload(b"contract")
            link = result_of(rest.http.post(f"documents/{document['documentId']}/links", json={}))
            links.append(link["url"].partition("/v2/")[2])
            assert [stranger.http.get(it).status_code for it in links] == statuses
