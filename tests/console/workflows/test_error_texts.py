"""An error's telling line is prose, and its trace is folded."""

import pytest

from console.workflows.error_texts import headline, trace


@pytest.mark.parametrize(
    "message",
    [
        "\nDeclined at bank (402)\r\n\tat shop.Pay.<init>(Pay.java:7)",
        "Declined at bank (402) at shop.Pay.<init>(Pay.java:7)",
        r"Declined at bank (402)\n\tat shop.Pay.<init>(Pay.java:7)",
        'Traceback (most recent call last):\n  File "<init>", line 7\n    pay()\nDeclined at bank (402)\n',
    ],
)
def test_frames_are_folded_and_stay_text(message):
    assert (headline(message), "&lt;init&gt;" in trace(message, 1)) == ("Declined at bank (402)", True)


def test_only_a_message_with_more_to_say_is_folded():
    assert [bool(trace(it, 1)) for it in (None, " ", "Declined\n", "x" * 201)] == [False, False, False, True]
