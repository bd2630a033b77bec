"""A revocation of a token version replaces the audiences that a node was started with."""

from contextlib import suppress

import pytest
from flowplane_engine.node.gateway.access.audiences import Audiences
from flowplane_engine.node.gateway.access.authentication import TokenVerifier
from flowplane_engine.node.gateway.access.revocations import MAX_REVOCATIONS, Revocations
from tests.node.gateway.tokens import Issuer, make_key


def revoke(folder, *versions):
    revocations = Revocations(folder)
    for number, version in enumerate(versions, 1):
        with suppress(OSError):
            revocations.add({f"version-{version}": number}, after=0, through=number)
    return revocations


@pytest.mark.parametrize(
    ("configured", "revoked", "accepted"),
    [
        pytest.param(("c/1",), [2], ("c/2",), id="stale settings"),
        pytest.param(("c/3",), [2], ("c/3",), id="newer settings"),
        pytest.param(("c/1",), [3, 2], ("c/3",), id="a restored database"),
        pytest.param(("c/3", "c/2"), [2], ("c/3", "c/2"), id="before a recovery"),
        pytest.param(("c/3", "c/2"), [4], ("c/4",), id="after a recovery"),
        pytest.param(("orders",), [], ("orders",), id="no version"),
    ],
)
def test_the_accepted_audiences_after_a_restart(tmp_path, configured, revoked, accepted):
    revoke(tmp_path, *revoked)

    assert Audiences(configured, Revocations(tmp_path)).list_accepted() == accepted


def test_a_version_holds_although_the_disk_does_not_take_it(tmp_path):
    (tmp_path / "file").touch()

    revocations = revoke(tmp_path / "file", 2)

    assert revocations.below_version == 2
    assert revocations.through == 0


def test_a_full_list_keeps_the_version(tmp_path):
    later = {str(number): number + 2 for number in range(MAX_REVOCATIONS + 1)}

    revoke(tmp_path, 2).add(later, after=0, through=1)

    assert Revocations(tmp_path).below_version == 2


@pytest.mark.parametrize(
    ("audiences", "is_key_published", "is_ended"),
    [
        (["c/1/scoped"], True, True),
        (["c/2", "c/1"], True, False),
        (["c/2", "c/1"], False, True),
        (["a-webhook"], False, False),
    ],
)
def test_which_open_calls_a_new_version_ends(tmp_path, audiences, is_key_published, is_ended):
    issuer = Issuer(tmp_path / "keys", make_key(algorithm="ES256"))
    token = issuer.token(aud=audiences, key=None if is_key_published else make_key("withdrawn", "ES256"))
    verifier = TokenVerifier(issuer.path, "c/1", (), revoke(tmp_path, 2))

    reason = verifier.explain_revocation(f"Bearer {token}", is_new_version=True)

    assert bool(reason) == is_ended
