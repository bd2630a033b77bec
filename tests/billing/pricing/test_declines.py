"""What follows from a failure code."""

import pytest

from billing.pricing.declines import is_final_decline, mask_failure_code


@pytest.mark.parametrize(
    ("code", "advice", "is_final", "shown"),
    [
        ("", "", False, ""),
        ("insufficient_funds", "try_again_later", False, "insufficient_funds"),
        ("do_not_honor", "do_not_try_again", True, "do_not_honor"),
        ("expired_card", "", True, "expired_card"),
        ("authentication_required", "do_not_try_again", False, "authentication_required"),
        ("stolen_card", "", True, "generic_decline"),
        ("fraudulent", "try_again_later", True, "generic_decline"),
        pytest.param("lost_or_stolen_card", "", False, "generic_decline", id="a refund's code"),
    ],
)
def test_whether_a_code_is_final_and_how_it_is_shown(code, advice, is_final, shown):
    assert (is_final_decline(code, advice), mask_failure_code(code)) == (is_final, shown)
