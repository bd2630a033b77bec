"""Chooses the installation and the identity, from the environment or a context."""

from __future__ import annotations

import os
from contextlib import closing
from urllib.parse import urlsplit

from flowplane_client.auth import ClientCredentials, FixedToken, TokenExchange, TokenSource
from flowplane_client.client import Client
from flowplane_client.contexts import read_config
from flowplane_client.errors import InvalidRequest, NotAuthenticated
from flowplane_client.files import read_text
from flowplane_client.logins import StoredLogin
from flowplane_client.transport import Transport, clean_url, read_content

VARIABLES = {
    "FLOWPLANE_URL": "The API's address. A token or client id needs it.",
    "FLOWPLANE_CA_BUNDLE": "A PEM file with a private certificate authority.",
    "FLOWPLANE_TOKEN": "An access token. It takes precedence over a client id.",
    "FLOWPLANE_CLIENT_ID": "An API credential. Alone, it exchanges the token of a GitHub Actions job.",
    "FLOWPLANE_CLIENT_SECRET": "That credential's secret.",
    "FLOWPLANE_IDENTITY_TOKEN_FILE": "Instead of a secret: a job's or pod's own token, read for each exchange.",
    "FLOWPLANE_AUDIENCE": "The audience to ask GitHub for. Default: the API's address.",
    "FLOWPLANE_CONTEXT": "The context to use without a token or client id. Default: the current one.",
    "FLOWPLANE_CONTEXTS_FILE": "Default: `flowctl/contexts.json` in the user's configuration folder.",
    "FLOWPLANE_SOURCE_USER": "For `flowctl import`: an administrator of the Camunda 7.",
    "FLOWPLANE_SOURCE_PASSWORD": "That user's password.",
    "FLOWPLANE_SOURCE_TOKEN": "Instead of these two: a bearer token for the Camunda 7, which is not renewed.",
    "FLOWPLANE_SOURCE_TOKEN_FILE": "Instead of that token: a file with one, which is read again when it has expired.",
    "FLOWPLANE_SOURCE_TOKEN_URL": "Instead of that file: the token endpoint of a provider that the Camunda 7 trusts.",
    "FLOWPLANE_SOURCE_CLIENT_ID": "A client at that provider, which may use the grant `client_credentials`.",
    "FLOWPLANE_SOURCE_CLIENT_SECRET": "That client's secret.",
    "FLOWPLANE_SOURCE_SCOPE": "The scopes to ask that provider for, if it needs any.",
    "FLOWPLANE_SOURCE_AUDIENCE": "The audience to ask that provider for, if it needs one.",
    "FLOWPLANE_SOURCE_CA_BUNDLE": "A PEM file with the certificate authorities of the Camunda 7 and its provider.",
}


def read_variable(name: str) -> str:
    """Return a variable without the white space that pasting adds."""
    return os.environ.get(name, "").strip()


def connect(context: str | None = None) -> Client:
    """Return a client for the named context, or else the environment's credential, or else the current context."""
    url, ca_bundle = read_variable("FLOWPLANE_URL"), read_variable("FLOWPLANE_CA_BUNDLE")
    if not context and (source := _find_credential(url)):
        if not url:
            raise InvalidRequest("The environment has a credential. Also set FLOWPLANE_URL to the API's address.")
        return Client(url, source, ca_bundle=ca_bundle)
    config = read_config()
    name = context or read_variable("FLOWPLANE_CONTEXT") or config.current
    stored = config.find(name)
    if not context and url and clean_url(url) != stored.url:
        raise NotAuthenticated(f"The context “{name}” is for {stored.url}. Unset FLOWPLANE_URL, or log in there.")
    return Client(stored.url, StoredLogin(name, stored), ca_bundle=ca_bundle or stored.ca_bundle)


def _find_credential(url: str) -> TokenSource | None:
    names = [f"FLOWPLANE_{name}" for name in ("TOKEN", "CLIENT_ID", "CLIENT_SECRET", "IDENTITY_TOKEN_FILE")]
    token, client_id, secret, token_file = map(read_variable, names)
    if token:
        return FixedToken(token)
    if client_id and secret:
        return ClientCredentials(client_id, secret)
    if client_id and token_file:
        return TokenExchange(client_id, lambda: read_text(token_file))
    if client_id and read_variable("ACTIONS_ID_TOKEN_REQUEST_URL"):
        return TokenExchange(client_id, lambda: _ask_github(read_variable("FLOWPLANE_AUDIENCE") or clean_url(url)))
    # A script whose secret is missing must not go on with a person's wider rights.
    if present := [name for name in names if name in os.environ]:
        raise NotAuthenticated(
            f"The credential in {' and '.join(present)} is empty or incomplete. FLOWPLANE_CLIENT_ID needs "
            "FLOWPLANE_CLIENT_SECRET, FLOWPLANE_IDENTITY_TOKEN_FILE, or GitHub's permission `id-token: write`."
        )
    return None


def _ask_github(audience: str) -> str:
    url, token = read_variable("ACTIONS_ID_TOKEN_REQUEST_URL"), read_variable("ACTIONS_ID_TOKEN_REQUEST_TOKEN")
    parts = urlsplit(url)
    with closing(Transport(url)) as github:
        response = github.send("GET", f"{parts.path}?{parts.query}", token=token, params={"audience": audience})
    return str(read_content(response)["value"])
