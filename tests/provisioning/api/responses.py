"""Helpers to read the responses of the API."""

from __future__ import annotations

from typing import Any


def error_of(response: Any) -> tuple[int, str, str]:
    assert response.json()["detail"].endswith("."), response.content
    return response.status_code, response.json()["code"], response.json().get("field", "")
