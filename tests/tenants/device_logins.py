"""A device that gets a login, and calls the REST API with it."""

from tenants import tokens
from tenants.api.token_views import DEVICE_GRANT
from tests.conftest import RestClient, WebClient


def oauth(path, **fields):
    return WebClient().post(f"/oauth/{path}", {"client_id": "flowplane-cli"} | fields).json()


def poll(started):
    tokens.ensure_signing_key()
    return oauth("token", grant_type=DEVICE_GRANT, device_code=started["device_code"])


def refresh(granted, **fields):
    return oauth("token", grant_type="refresh_token", refresh_token=granted["refresh_token"], **fields)


def log_in(console, scope=""):
    started = oauth("device_authorization", scope=scope)
    assert console.post("/device", {"user_code": started["user_code"]}).status_code == 302
    return poll(started)


def call(granted, path="me", method="get", **body):
    headers = {"Authorization": f"Bearer {granted['access_token']}"}
    return getattr(RestClient(), method)(f"/api/v1/{path}", body, format="json", headers=headers)
