"""What follows from a payment's failure code. Stripe's are at https://docs.stripe.com/declines/codes."""

from __future__ import annotations

AUTHENTICATION_REQUIRED = "authentication_required"
# Flowplane's own: a sandbox's payment in an installation that now moves real money.
TEST_MODE = "test_mode"

# These would tell a thief what the bank knows.
_SENSITIVE = {
    "fraudulent",
    "highest_risk_level",
    "lost_card",
    "merchant_blacklist",
    "pickup_card",
    "restricted_card",
    "stolen_card",
}
_FINAL = _SENSITIVE | {
    "do_not_try_again",
    "expired_card",
    "incorrect_number",
    "invalid_account",
    "invalid_number",
    "revocation_of_all_authorizations",
    "revocation_of_authorization",
    "stop_payment_order",
    "transaction_not_allowed",
}


def is_final_decline(failure_code: str, advice_code: str = "") -> bool:
    """Return whether this card must not be charged again."""
    if failure_code == AUTHENTICATION_REQUIRED:
        return False
    return failure_code in _FINAL or advice_code in ("do_not_try_again", "confirm_card_data")


def mask_failure_code(code: str) -> str:
    """Return the code of a charge or refund as an organization may see it. Only operators see the stored one."""
    return "generic_decline" if code in _SENSITIVE or code == "lost_or_stolen_card" else code
