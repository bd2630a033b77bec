"""Searches and orders ignore case and accents alike."""

import pytest

from flowplane_shared.folding import fold


@pytest.mark.parametrize("text", ["Müller Straße", "Mu\u0308ller STRASSE", "MULLER strasse", "\uff2duller Strasse"])
def test_the_spellings_of_a_name_agree(text):
    assert fold(text) == "muller strasse"
