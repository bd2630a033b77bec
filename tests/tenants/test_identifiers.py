"""Which identifiers count as names, and which as lasting ids."""

import pytest

from tenants.federation.identifiers import is_name

NAMES = ["John.Smith@corp.example", "700123"]


@pytest.mark.parametrize("is_declared_lasting", [True, False])
@pytest.mark.parametrize(
    "identifier",
    ["john.smith@corp.example", "JOHN.SMITH", "700123", "CORP\\john.smith", "jsmith@corp.local", "4711@corp.local"],
)
def test_an_address_or_a_user_name_is_a_name_whatever_the_protocol_declares(identifier, is_declared_lasting):
    assert is_name(identifier, NAMES, is_declared_lasting=is_declared_lasting)


@pytest.mark.parametrize(
    "identifier",
    [
        "js",
        "jsmith",
        "jsmith1985",
        "js1985",
        "j2",
        "j1985",
        "jsmith_2",
        "smith-2",
        "o'neil.pat",
        "jürgen",
        "MaryAnnMcDonald-Smith",
        "CN=J Smith,O=Corp",
    ],
)
def test_an_unknown_word_is_a_name_unless_the_protocol_declares_that_it_lasts(identifier):
    assert is_name(identifier, NAMES)
    assert not is_name(identifier, NAMES, is_declared_lasting=True)


@pytest.mark.parametrize(
    "identifier",
    [
        "3F2504E0-4F89-11D3-9A0C-0305E82C3301",
        "Uz2Pqz1X7pxe4XLWxV9KJQ+n59d573SepSAkuYKSde8=",
        "Uz2Pqz1X7pxe4XLWxV9KJQ-n59d573SepSAkuYKSde8",
        "00ujl29u0le5T6Aj10h7",
        "110169484474386276334",
        "auth0|5f7c8ec7c33c6c004bbafe82",
        "28c5353b8bb34984a8bd4169ba94c606@corp.example",
        "E4711",
        "EMP4711",
        "user-7",
    ],
)
def test_a_generated_value_or_a_number_is_a_lasting_id(identifier):
    assert not is_name(identifier, NAMES)


def test_an_id_stays_one_when_okta_also_sends_it_as_the_user_name():
    assert not is_name("00ujl29u0le5T6Aj10h7", ["00ujl29u0le5T6Aj10h7"])
