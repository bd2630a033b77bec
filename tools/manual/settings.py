"""The settings: names and defaults as the code reads them, with the meanings in settings.toml."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from pathlib import Path

from config.settings import env
from tools.manual.markup import code, table


def describe_settings() -> Iterator[str]:
    """Yield the page of settings. Raises ValueError unless exactly those that are read have a meaning."""
    sections = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
    described = {name for section in sections.values() for names in section for name in names.split()}
    if differing := sorted(described ^ env.defaults.keys()):
        raise ValueError(f"tools/manual/settings.toml and the code disagree about {', '.join(differing)}.")
    yield "# Settings"
    yield (
        "Flowplane reads environment variables with the prefix `FLOWPLANE_`, which this page leaves out. If one is "
        "unknown, missing or malformed, Flowplane names it and does not start. `FLOWPLANE_X_FILE` reads `FLOWPLANE_X` "
        "from a file. On Kubernetes, [the chart's values](../../charts/flowplane/values.yaml) set them."
    )
    for title, section in sections.items():
        yield f"## {title}"
        yield table(
            ("variable", "default", "meaning"), (_row(names.split(), entry) for names, entry in section.items())
        )


def _row(names: list[str], entry: str | dict[str, str]) -> tuple[str, str, str]:
    if isinstance(entry, dict):
        return code(*names), entry["default"], entry["meaning"]
    return (
        code(*names),
        code(*(env.defaults[name] for name in names if env.defaults[name] not in (..., None, ""))),
        entry,
    )
