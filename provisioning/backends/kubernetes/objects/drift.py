"""Detect drift by comparing live objects with rendered ones. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from kubernetes.utils import parse_quantity

from provisioning.backends.kubernetes.objects.kinds import POLICY_KINDS, Object, meta, name_in

Key = tuple[str, str]
# Compared as one value in every kind, because an extra label changes which pods are selected.
_ATOMIC_FIELDS = frozenset({"selector"})
# A region's values may spell out what the API server drops (an empty default), or rewrites (1024Mi as 1Gi).
_DROPPED_IF_EMPTY = frozenset(
    {"value", "readOnly", "subPath", "subPathExpr", "medium", "prefix", "key", "operator", "effect"}
)
_QUANTITIES = frozenset({"sizeLimit", "divisor"})


def key_of(obj: Object, kind: str = "") -> Key:
    """Return an object's kind and name. Pass `kind` for list items, which do not include it."""
    return kind or str(obj.get("kind", "")), name_in(obj)


def first_difference(rendered: Iterable[Object], live: Mapping[Key, Object], admitted: Collection[Key] = ()) -> str:
    """Describe the first object that is missing, changed or extra. Return "" if there is no drift.

    Fields, labels and finalizers added by third parties are not drift. The exception is the spec of a policy object,
    where any addition changes the meaning. The objects in `admitted` differ only by what admission control has done.

    Users read the description. It names the object and the field, and never a value, which may be secret.
    """
    desired = {key_of(obj): obj for obj in rendered}
    for key, obj in desired.items():
        if key not in live:
            return f"{key[0]} {key[1]} is missing"
        if key not in admitted and (path := diff_object(obj, live[key])):
            return f"{key[0]} {key[1]} differs at {path}"
    extra = next((key for key in live if key not in desired), None)
    return f"{extra[0]} {extra[1]} is not desired" if extra else ""


def first_policy_difference(rendered: Iterable[Object], live: Mapping[Key, Object]) -> str:
    """Like `first_difference`, but only for the policy objects, so that no other drift can hide theirs."""
    policies = [obj for obj in rendered if obj["kind"] in POLICY_KINDS]
    return first_difference(policies, {key: obj for key, obj in live.items() if key[0] in POLICY_KINDS})


def diff_object(rendered: Object, live: Object) -> str:
    """Return the path at which a live object differs from the rendered one, or "" if they match."""
    if path := diff_value(_comparable(rendered), live):
        return path
    differs = rendered["kind"] in POLICY_KINDS and _normalize(rendered.get("spec")) != _normalize(live.get("spec"))
    return ".spec" if differs else ""


def diff_value(desired: Any, live: Any, path: str = "") -> str:
    """Return the path of the first desired value that `live` lacks, or "". Empty values may be absent."""
    if isinstance(desired, Mapping):
        return _diff_mapping(desired, live if isinstance(live, Mapping) else {}, path)
    if isinstance(desired, Sequence) and not isinstance(desired, str):
        return _diff_sequence(desired, live if isinstance(live, Sequence) else (), path)
    return "" if desired == live or (desired is None and not live) else path or "."


def _diff_mapping(desired: Mapping[str, Any], live: Mapping[str, Any], path: str) -> str:
    for name, value in desired.items():
        if _is_equivalent(name, value, live.get(name)):
            continue
        if name not in live or (name in _ATOMIC_FIELDS and _normalize(value) != _normalize(live[name])):
            return f"{path}.{name}"
        if where := diff_value(value, live[name], f"{path}.{name}"):
            return where
    return ""


def _is_equivalent(name: str, desired: Any, live: Any) -> bool:
    if not live:
        return desired in (None, {}, []) or (name in _DROPPED_IF_EMPTY and not desired)
    if name in _QUANTITIES and desired:
        with suppress(ValueError):
            return bool(parse_quantity(desired) == parse_quantity(live))  # type: ignore[no-untyped-call]
    return False


def _diff_sequence(desired: Sequence[Any], live: Sequence[Any], path: str) -> str:
    if len(desired) != len(live):
        return path
    pairs = zip(desired, live, strict=True)
    return next(
        (where for index, (item, other) in enumerate(pairs) if (where := diff_value(item, other, f"{path}[{index}]"))),
        "",
    )


def _normalize(part: Any) -> Any:
    """Return a value without null fields and empty lists. An empty selector is kept, because it selects everything."""
    if isinstance(part, Mapping):
        return {
            name: _normalize(value)
            for name, value in part.items()
            if value not in (None, [], ()) and (name, value) != ("matchLabels", {})
        }
    if isinstance(part, Sequence) and not isinstance(part, str):
        return [_normalize(item) for item in part]
    return part


def _comparable(rendered: Object) -> Object:
    """Return an object without `kind` and `apiVersion`, which list items do not include."""
    return {name: value for name, value in rendered.items() if name not in {"kind", "apiVersion"}}


def without_version(finalized: Object) -> Mapping[str, Any]:
    """Return an object without its `resourceVersion`, which matters for applying but not for comparing."""
    metadata = {name: value for name, value in meta(finalized).items() if name != "resourceVersion"}
    return {**finalized, "metadata": metadata}
