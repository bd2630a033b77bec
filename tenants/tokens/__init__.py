"""Access tokens: client secrets, signing keys, issuing and verification.

Engines verify tokens offline with the public keys, so a private key gives access to every engine. Private keys are
encrypted with the installation's master key and are never shared.
"""

from tenants.tokens.issuing import (
    LAST_USE_RESOLUTION,
    IssuedToken,
    issue_self_test_token,
    issue_token,
    issue_view_token,
)
from tenants.tokens.keys import ALGORITHM, engine_keys, ensure_signing_key, public_jwks, rotate_signing_key
from tenants.tokens.peppers import (
    current_pepper_id,
    digest,
    find_invitation_pepper,
    find_presented,
    invitation_token,
    is_digest_of,
    lasting_digest,
    lasting_digests,
    list_digests,
    renew_digest,
    token_of,
)
from tenants.tokens.secret_values import (
    SECRET_PREFIX_LENGTH,
    decrypt,
    encrypt,
    new_client_id,
    new_operator_token,
    new_secret,
    random_text,
)
from tenants.tokens.verifying import load_credential_actor, verified_claims

__all__ = [
    "ALGORITHM",
    "LAST_USE_RESOLUTION",
    "SECRET_PREFIX_LENGTH",
    "IssuedToken",
    "current_pepper_id",
    "decrypt",
    "digest",
    "encrypt",
    "engine_keys",
    "ensure_signing_key",
    "find_invitation_pepper",
    "find_presented",
    "invitation_token",
    "is_digest_of",
    "issue_self_test_token",
    "issue_token",
    "issue_view_token",
    "lasting_digest",
    "lasting_digests",
    "list_digests",
    "load_credential_actor",
    "new_client_id",
    "new_operator_token",
    "new_secret",
    "public_jwks",
    "random_text",
    "renew_digest",
    "rotate_signing_key",
    "token_of",
    "verified_claims",
]
