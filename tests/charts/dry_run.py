"""A check that the API server stores rendered objects unchanged."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import yaml

from provisioning.backends.kubernetes.drift import diff_object, key_of
from provisioning.backends.kubernetes.kinds import POLICY_KINDS
from tests.charts.cases import Object
from tests.kubernetes import Kubernetes


def differences(applied: Any, stored: Any, path: str = "") -> Iterator[str]:
    """Yield the applied fields that are missing or changed. Fields that the server added are ignored."""
    if isinstance(applied, dict) and isinstance(stored, dict):
        for name, value in applied.items():
            yield from differences(value, stored.get(name), f"{path}.{name}")
    elif isinstance(applied, list) and isinstance(stored, list) and len(applied) == len(stored):
        for index, (value, other) in enumerate(zip(applied, stored, strict=True)):
            yield from differences(value, other, f"{path}[{index}]")
    elif applied != stored:
        yield f"{path}: {applied!r} is stored as {stored!r}"


def assert_stored_unchanged(cluster: Kubernetes, objects: list[Object], manager: str) -> None:
    """Assert that a server-side dry run preserves every field and adds nothing to policy objects."""
    options = ("--server-side", f"--field-manager={manager}", "--dry-run=server", "--force-conflicts", "-o", "json")
    # The server refuses unknown fields by itself. kubectl would parse the OpenAPI documents first, which is slow.
    output = cluster.kubectl("apply", "--validate=false", *options, "-f", "-", objects=yaml.safe_dump_all(objects))
    stored = {(obj["kind"], obj["metadata"]["name"]): obj for obj in json.loads(output)["items"]}
    changes = {
        f"{applied['kind']}/{applied['metadata']['name']}": list(
            differences(applied, stored[applied["kind"], applied["metadata"]["name"]])
        )
        for applied in objects
    }
    assert not {name: lines for name, lines in changes.items() if lines}
    assert {diff_object(policy, stored[key_of(policy)]) for policy in objects if policy["kind"] in POLICY_KINDS} <= {""}
