"""Reads a cluster's started instances from one of its nodes, in any kind of region."""

from __future__ import annotations

from collections.abc import Callable
from http import HTTPStatus
from typing import Any

from provisioning.backends.engine.client import NodeClient
from provisioning.backends.engine.node import TIMEOUTS
from provisioning.domain.spec import ObservedActivity, ObservedUsage

# Far beyond any real count, and 10,000 such hours still fit the database's integers.
_MAX_NUMBER = 2**48


def read_usage(client: NodeClient, find_timeline: Callable[[], int | None]) -> ObservedUsage | None:
    """Return a node's counts, or None if it gives none.

    Releases before 1.5.0 do not name their timeline. For them, `find_timeline` returns the one that the region has
    started the node on, or None if the node is gone.
    """
    response = client.request("GET", "usage", timeouts=TIMEOUTS)
    if response is None or response.status != HTTPStatus.OK:
        return None
    body = response.content
    try:
        started = _parse_counts(body["instances_started"])
        inherited = None if body.get("instances_inherited") is None else _parse_counts(body["instances_inherited"])
        named = _parse_number(body["epoch"]) if "epoch" in body else None
        activity = None
        if "issued_keys" in body:
            activity = ObservedActivity(body["has_work"] is not False, _parse_number(body["issued_keys"]))
    except ValueError, LookupError, TypeError:
        return None
    timeline = find_timeline() if named is None else named
    return None if timeline is None else ObservedUsage(timeline, started, inherited if timeline else {}, activity)


def _parse_counts(pairs: Any) -> dict[int, int]:
    return {_parse_number(hour): _parse_number(count) for hour, count in pairs}


def _parse_number(value: object) -> int:
    if type(value) is not int or not 0 <= value <= _MAX_NUMBER:
        raise ValueError("not a count")
    return value
