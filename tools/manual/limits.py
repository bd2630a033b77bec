"""The fixed limits. limits.toml says what each constant limits, and the code has its value."""

from __future__ import annotations

import pkgutil
import tomllib
from collections.abc import Iterator
from pathlib import Path

from tools.manual.concurrent_requests import describe_concurrent_requests
from tools.manual.markup import table


def describe_limits() -> Iterator[str]:
    """Yield the page of limits."""
    yield "# Limits"
    yield (
        "These limits are the same for every organization, and for every cluster on the latest engine. Other pages "
        "have [the limits that you can change](../build/limits.md#the-limits), "
        "[those of your plan](../billing/prices.md#limits) and [the API's rate limits](../run/api.md#rate-limits). "
        "A kB is 1,024 bytes here, and an MB is 1,024 kB."
    )
    for heading, limits in tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8")).items():
        yield f"## {heading}"
        yield table(("what is limited", "limit", "beyond the limit"), (_describe(*it) for it in limits.items()))
    yield from describe_concurrent_requests()


def _describe(path: str, limit: dict[str, str]) -> tuple[str, str, str]:
    return limit["what"], format_limit(read_constant(path), limit.get("unit", "")), limit.get("beyond", "")


def read_constant(path: str) -> float:
    """Return the value of `module.NAME`, or the default of `module.Class.field`."""
    owner_path, _, name = path.rpartition(".")
    owner = pkgutil.resolve_name(owner_path)
    value: float = getattr(owner() if isinstance(owner, type) else owner, name)
    return value


def format_limit(value: float, unit: str) -> str:
    """Return a number with its unit. Bytes get the largest unit that divides them."""
    if unit == "bytes" and value % 2**20 == 0:
        return f"{value // 2**20:,} MB"
    if unit == "bytes" and value % 2**10 == 0:
        return f"{value // 2**10:,} kB"
    return f"{value:,} {unit}".rstrip()
