"""The gRPC channel to the engine, configured by the standard Zeebe client variables."""

import os
from collections.abc import Mapping

import grpc
from pyzeebe import create_insecure_channel, create_oauth2_client_credentials_channel
from pyzeebe.errors import ZeebeError

from examples.order_fulfilment.failures import SettingsInvalid

REQUIRED_VARIABLES = (
    "ZEEBE_ADDRESS",
    "ZEEBE_CLIENT_ID",
    "ZEEBE_CLIENT_SECRET",
    "ZEEBE_AUTHORIZATION_SERVER_URL",
    "ZEEBE_TOKEN_AUDIENCE",
)
# For a local engine that needs no token. Other clients read the same variable.
INSECURE_VARIABLE = "ZEEBE_INSECURE_CONNECTION"
# Optional, read by gRPC and by requests themselves; needed when the certificates come from a private authority.
AUTHORITY_VARIABLES = ("GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "REQUESTS_CA_BUNDLE")


def connect(environ: Mapping[str, str] = os.environ) -> grpc.aio.Channel:
    """Open a channel that fetches its own tokens. It connects on the first call.

    Needs a running event loop. Raises SettingsInvalid.
    """
    check_settings(environ)
    if is_insecure(environ):
        return create_insecure_channel(grpc_address=environ["ZEEBE_ADDRESS"])
    # Passed explicitly, because pyzeebe would prefer a stale CAMUNDA_* variable to its ZEEBE_* equivalent.
    return create_oauth2_client_credentials_channel(
        grpc_address=environ["ZEEBE_ADDRESS"],
        client_id=environ["ZEEBE_CLIENT_ID"],
        client_secret=environ["ZEEBE_CLIENT_SECRET"],
        authorization_server=environ["ZEEBE_AUTHORIZATION_SERVER_URL"],
        audience=environ["ZEEBE_TOKEN_AUDIENCE"],
    )


def check_settings(environ: Mapping[str, str]) -> None:
    """Reject settings that would fail later with a less helpful error. Raises SettingsInvalid."""
    required = REQUIRED_VARIABLES[:1] if is_insecure(environ) else REQUIRED_VARIABLES
    missing = [name for name in required if not environ.get(name)]
    if missing:
        raise SettingsInvalid(
            f"Not set: {', '.join(missing)}. Load the env file of your client credentials first: `source FILE`."
        )
    if "://" in environ["ZEEBE_ADDRESS"]:
        raise SettingsInvalid("ZEEBE_ADDRESS must be host:port, without a scheme such as https://.")
    for name in AUTHORITY_VARIABLES:
        path = environ.get(name)
        if path and not os.access(path, os.R_OK):
            raise SettingsInvalid(f"{name} names the file {path}, which cannot be read.")


def is_insecure(environ: Mapping[str, str]) -> bool:
    """Return whether the engine needs neither TLS nor a token."""
    return environ.get(INSECURE_VARIABLE, "").lower() == "true"


def is_token_rejected(error: ZeebeError) -> bool:
    """Return whether the engine rejected the token."""
    return error.grpc_error.code() in {grpc.StatusCode.UNAUTHENTICATED, grpc.StatusCode.PERMISSION_DENIED}


def explain_error(error: ZeebeError, environ: Mapping[str, str] = os.environ) -> str:
    """Return a message that describes a failed engine call and what to check."""
    address = environ["ZEEBE_ADDRESS"]
    code, details = error.grpc_error.code(), error.grpc_error.details() or "no details"
    if is_token_rejected(error):
        return (
            f"The engine at {address} rejected the token. Either ZEEBE_TOKEN_AUDIENCE belongs to another cluster, or "
            "access was revoked. If it was, load the env file of a new credential."
        )
    if "metadata from plugin failed" in details:
        token_url = environ["ZEEBE_AUTHORIZATION_SERVER_URL"]
        return (
            f"No token from {token_url}: {details}. Check ZEEBE_AUTHORIZATION_SERVER_URL, ZEEBE_CLIENT_ID and "
            "ZEEBE_CLIENT_SECRET, and REQUESTS_CA_BUNDLE if the certificate is not trusted."
        )
    if "CERTIFICATE_VERIFY_FAILED" in details:
        return (
            f"The certificate of the engine at {address} is not trusted. "
            "Set GRPC_DEFAULT_SSL_ROOTS_FILE_PATH to the file of the authority that signed it."
        )
    if code is grpc.StatusCode.UNAVAILABLE:
        return f"Cannot reach {address}: {details}. Check that the cluster is running and ZEEBE_ADDRESS is correct."
    return f"The engine at {address} returned {code.name}: {details}."
