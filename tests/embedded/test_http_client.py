from __future__ import annotations

import pytest

from embedded.errors import SetupError
from embedded.http_client import confirmation_path, wait_for

PAGE = """<p>To: ada@demo.example</p><pre>Please follow
<a href="http://localhost:8080/accounts/confirm-email/MQ:1vN:x_y-z/">this link</a></pre>"""


def test_the_confirmation_link_is_found_in_the_mailbox_page() -> None:
    assert confirmation_path(PAGE) == "/accounts/confirm-email/MQ:1vN:x_y-z/"


def test_mail_without_a_link_is_skipped() -> None:
    assert confirmation_path("<p>ada@demo.example: welcome</p>") is None


def test_wait_times_out_with_a_message() -> None:
    with pytest.raises(SetupError, match="The mail did not arrive within 0 s"):
        wait_for(lambda: None, seconds=0, what="The mail")
