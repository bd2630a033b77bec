"""What a visitor does on the sign-in pages."""

from __future__ import annotations

from html import unescape
from typing import Any

from django.test import Client

from tenants.models import User
from tests.factories import make_invitation, make_person, make_user, unique
from tests.tenants.transactions import committed

PASSWORD = "a quiet harbour 7"


def new_address(domain: str = "corp.example") -> str:
    return f"{unique('ada')}@{domain}"


def new_user(**overrides: Any) -> User:
    return committed(lambda: make_user(**{"email": new_address(), "password": PASSWORD, **overrides}))


def invite(address: str, **overrides: Any) -> str:
    """Invite the address to a new organization, and return the link's path."""
    _, token = committed(lambda: make_invitation(make_person().organization, email=address, **overrides))
    return f"/invitations/{token}"


def has_account(address: str) -> bool:
    return User.objects.filter(email=address.lower()).exists()


def sign_in(address: str, password: str = PASSWORD) -> Client:
    client = Client()
    client.post("/accounts/login/", {"login": address, "password": password})
    return client


def signed_in_as(client: Client) -> str | None:
    user_id = client.session.get("_auth_user_id")
    return user_id and User.objects.get(pk=user_id).email


def text_of(response: Any) -> str:
    return unescape(response.text)


def path_of(response: Any) -> str:
    return response.request["PATH_INFO"]
