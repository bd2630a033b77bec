"""Read FLOWPLANE_REGION_STORES: each region's own backup store and its second site, as YAML."""

from __future__ import annotations

import re
from typing import Any, NoReturn

import yaml
from django.core.exceptions import ImproperlyConfigured

from config.env import is_web_address

Stores = dict[str, dict[str, Any]]

_REQUIRED = ("endpoint", "region", "bucket")
_KEYS = ("access_key", "secret_key")
_TYPES: dict[str, type] = {
    **dict.fromkeys((*_REQUIRED, *_KEYS, "role_arn", "sts_endpoint"), str),
    "path_style": bool,
    "identity": bool,
}
_EXPECTED = {str: "text, in quotes if it looks like a number", bool: "true or false", list: "a list"}
_NAME = re.compile(r"[\w-]{1,32}", re.ASCII)
_BUCKET = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")


def read_region_stores(text: str, shared: dict[str, Any] | None) -> tuple[Stores, Stores, Stores]:
    """Return the regions' stores, second sites and previous stores, by slug. Errors never quote a value."""
    try:
        document = yaml.safe_load(text) or {}
    except yaml.YAMLError, ValueError, RecursionError:
        _refuse("the text", "is not valid YAML")
    stores, sites, previous = {}, {}, {}
    for slug, entry in _read_mapping(document, "the text").items():
        own = _read_mapping(entry, slug)
        if "second_site" in own:
            sites[slug] = _read_store(own.pop("second_site"), f"{slug}.second_site", {**_TYPES, "labels": list})
        if "previous" in own:
            previous[slug] = _read_store(own.pop("previous"), f"{slug}.previous", _TYPES)
        if own or slug in previous:
            stores[slug] = _read_store(own, slug, _TYPES)
    for slug, site in sites.items():
        if not (first := stores.get(slug, shared)):
            _refuse(slug, "has a second site, but no store")
        if all(first[name] == site[name] for name in ("endpoint", "bucket")):
            _refuse(f"{slug}.second_site", "must be another bucket than the region's store")
    return stores, sites, previous


def _read_mapping(value: object, place: str) -> dict[str, Any]:
    if not isinstance(value, dict) or not all(isinstance(name, str) and _NAME.fullmatch(name) for name in value):
        _refuse(place, "must map names to values")
    return dict(value)


def _read_store(entry: object, place: str, types: dict[str, type]) -> dict[str, Any]:
    store = _read_mapping(entry, place)
    for name, value in store.items():
        if name not in types:
            _refuse(f"{place}.{name}", f"is unknown. Known: {', '.join(types)}")
        if not isinstance(value, types[name]):
            _refuse(f"{place}.{name}", f"must be {_EXPECTED[types[name]]}")
        if isinstance(value, str) and name.endswith("endpoint"):
            if not is_web_address(value):
                _refuse(f"{place}.{name}", "must be an address such as https://s3.example")
            store[name] = value.rstrip("/")
    has_identity = store.pop("identity", False) and not any(map(store.get, _KEYS))
    if missing := [name for name in (*_REQUIRED, *(() if has_identity else _KEYS)) if not store.get(name)]:
        _refuse(place, f"lacks {', '.join(missing)}")
    if not _BUCKET.fullmatch(store["bucket"]):
        _refuse(f"{place}.bucket", "is not the name of a bucket")
    if not all(isinstance(label, str) for label in store.get("labels", ())):
        _refuse(f"{place}.labels", "must be labels such as country=de")
    return store


def _refuse(place: str, problem: str) -> NoReturn:
    raise ImproperlyConfigured(f"FLOWPLANE_REGION_STORES: {place} {problem}.") from None
