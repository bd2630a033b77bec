"""A check that the API server stores rendered objects unchanged."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from provisioning.backends.kubernetes.objects.drift import diff_object, key_of
from provisioning.backends.kubernetes.objects.kinds import POLICY_KINDS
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


def _apply_dry(cluster: Kubernetes, obj: Object, manager: str) -> Object:
    metadata = obj["metadata"]
    resource = replace(cluster.api.find_resource(obj["kind"]), api_version=obj["apiVersion"])
    path = f"{resource.path(metadata.get('namespace', 'default'))}/{metadata['name']}"
    query = f"dryRun=All&force=true&fieldManager={manager}"
    return cluster.api.request("PATCH", f"{path}?{query}", obj, Content_Type="application/apply-patch+yaml")


def assert_stored_unchanged(cluster: Kubernetes, objects: list[Object], manager: str) -> None:
    """Assert that a server-side dry run preserves every field and adds nothing to policy objects."""
    stored = {key_of(obj): _apply_dry(cluster, obj, manager) for obj in objects}
    changes = {
        f"{applied['kind']}/{applied['metadata']['name']}": list(
            differences(applied, stored[applied["kind"], applied["metadata"]["name"]])
        )
        for applied in objects
    }
    assert not {name: lines for name, lines in changes.items() if lines}
    assert {diff_object(policy, stored[key_of(policy)]) for policy in objects if policy["kind"] in POLICY_KINDS} <= {""}
