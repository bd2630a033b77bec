"""Sign-ins on a database that cannot count them. test_dispatch.py has their bursts."""

from __future__ import annotations

import pytest
from django.db import connection, transaction
from django.test import Client


@pytest.mark.django_db
def test_sign_in_on_a_read_only_database_returns_503():
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION READ ONLY")
        response = Client().post("/accounts/login/", {"login": "ada@example.com", "password": "wrong"})
    assert response.status_code == 503
