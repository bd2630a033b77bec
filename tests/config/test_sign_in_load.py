"""Sign-ins in a burst, and on a database that cannot count them."""

from __future__ import annotations

import asyncio
from uuid import uuid4

import pytest
from django.db import connection, transaction
from django.test import Client
from django.urls import reverse

from config import asgi


@pytest.mark.parametrize(
    ("method", "login", "other"),
    [
        ("POST", "/accounts/login/", "/oauth/token"),
        ("GET", "/accounts/oidc/login/", "/oauth/token"),
        ("GET", "/accounts/oidc/callback/", "/accounts/login/"),
    ],
)
def test_a_burst_of_sign_ins_leaves_threads_for_other_requests(monkeypatch, method, login, other):
    running, may_finish = [], asyncio.Event()

    async def django(scope, receive, _send):
        if not (await receive())["more_body"]:
            running.append(scope["path"])
        await may_finish.wait()

    async def send(path, *, is_complete=True):
        async def receive():
            return {"type": "http.request", "body": b"", "more_body": not is_complete}

        scope = {
            "type": "http",
            "http_version": "2",
            "method": method if path == login else "POST",
            "path": path,
            "headers": [],
            "query_string": b"",
        }
        await asgi.application(scope, receive, None)

    async def burst():
        requests = asyncio.gather(send(login, is_complete=False), *map(send, [login] * 8), send(other))
        await asyncio.sleep(0)
        assert running == [login, login, other]
        may_finish.set()
        await requests
        assert running.count(login) == 8

    monkeypatch.setattr(asgi, "_django", django)
    monkeypatch.setattr(asgi, "_account_forms", asyncio.Semaphore(2))
    monkeypatch.setattr(asgi, "_company_sign_ins", asyncio.Semaphore(2))
    asyncio.run(burst())


@pytest.mark.django_db
def test_sign_in_on_a_read_only_database_returns_503():
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION READ ONLY")
        response = Client().post("/accounts/login/", {"login": "ada@example.com", "password": "wrong"})
    assert response.status_code == 503


def test_requests_that_wait_for_an_organizations_servers_have_their_own_queues() -> None:
    for method, path, queue in (
        ("GET", reverse("sso_callback", args=[uuid4()]), asgi._provider_answers),
        ("POST", reverse("sso_callback", args=[uuid4()]), asgi._provider_answers),
        ("POST", f"/api/v1/domains/{uuid4()}/verify", asgi._provider_setups),
        ("POST", reverse("console:company_provider"), asgi._provider_setups),
        ("PATCH", "/api/v1/organizations/current/identity-provider", asgi._provider_setups),
    ):
        assert asgi._limit_of({"method": method, "path": path}) is queue
