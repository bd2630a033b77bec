"""A hundred concurrent requests with one idempotency key are executed once and all get the same response."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any

import pytest
from django.db import connection
from django.test import Client

from provisioning.models import Cluster, Region
from tenants.models import IdempotencyRecord
from tests.factories import Person, unique
from tests.provisioning.api.conftest import CLUSTERS, cluster_body

pytestmark = pytest.mark.usefixtures("long_connect_timeout")

CONCURRENCY = 100


def send_concurrently(request: Callable[[], Any], count: int = CONCURRENCY) -> list[Any]:
    """Send the request from many threads and return the responses. Each thread has its own database connection."""
    responses: list[Any] = []
    barrier = threading.Barrier(count)

    def run() -> None:
        try:
            barrier.wait(timeout=120)
            responses.append(request())
        finally:
            connection.close()

    threads = [threading.Thread(target=run) for _ in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(responses) == count
    return responses


def headers_of(person: Person, key: str) -> dict[str, str]:
    return {"X-Organization": str(person.organization.pk), "Idempotency-Key": key}


def test_concurrent_requests_with_one_key_create_one_cluster(committed: Person) -> None:
    region = Region.objects.get(slug="local")
    signed_in = Client()
    signed_in.force_login(committed.user)
    cookie = signed_in.cookies["sessionid"].value
    body, headers = cluster_body(name=unique("race"), region=region.pk), headers_of(committed, unique("key"))

    def send() -> Any:
        client = Client()
        client.cookies["sessionid"] = cookie
        return client.post(CLUSTERS, body, content_type="application/json", headers=headers)

    responses = send_concurrently(send)
    assert {response.status_code for response in responses} == {202}, [response.content for response in responses]
    assert len({response.content for response in responses}) == 1
    assert sum("Idempotent-Replay" not in response for response in responses) == 1
    assert Cluster.objects.filter(organization=committed.organization).count() == 1
    assert IdempotencyRecord.objects.filter(organization=committed.organization).count() == 1


def test_of_concurrent_changes_with_one_etag_only_one_succeeds(committed: Person) -> None:
    signed_in, url = Client(), "/api/v1/organizations/current"
    signed_in.force_login(committed.user)
    headers = {"If-Match": signed_in.get(url)["ETag"]}

    def send() -> Any:
        client = Client()
        client.cookies["sessionid"] = signed_in.cookies["sessionid"].value
        return client.patch(url, {"name": unique("Elm")}, content_type="application/json", headers=headers)

    assert sorted(response.status_code for response in send_concurrently(send, 6)) == [200] + [412] * 5
