"""No test looks for the absence of a short number, which a timestamp, an id or a port contains now and then."""

import re

from embedded.setup import CHECKOUT

ABSENT_NUMBER = re.compile(r"""assert b?["']\d{1,8}["'] not in """)


def test_what_must_be_absent_cannot_occur_by_chance():
    paths = [path for folder in ("tests", "engine/tests") for path in (CHECKOUT / folder).rglob("*.py")]

    found = [str(path.relative_to(CHECKOUT)) for path in paths if ABSENT_NUMBER.search(path.read_text())]

    assert found == [], "Give the number a word, as in `order-4711`."
