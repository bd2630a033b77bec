"""Files that the Flowplane chart derives from the engine chart. `python -m tests.charts.shared` regenerates them.

Helm reads nothing outside a chart's folder, and each chart has to install from its folder alone.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

CHARTS = Path(__file__).parents[2] / "charts"
ENGINE, PRODUCT = CHARTS / "engine-cluster", CHARTS / "flowplane"
SCHEMA = "values.schema.json"
WIDTH = 120


def derive_files() -> Iterator[tuple[Path, str]]:
    """Yield the path and expected content of each derived file."""
    for name in ("templates/_shared.tpl", "set-by-flowplane.yaml"):
        yield PRODUCT / name, (ENGINE / name).read_text()
    engine, product = (json.loads((chart / SCHEMA).read_text()) for chart in (ENGINE, PRODUCT))
    region = make_optional({name: engine[name] for name in ("type", "additionalProperties", "properties")})
    product["definitions"] = engine["definitions"] | {"regionValues": region}
    yield PRODUCT / SCHEMA, format_json(product) + "\n"


def make_optional(schema: dict[str, Any]) -> dict[str, Any]:
    """Return the schema for overrides: each value may be missing, or null to remove its default."""
    optional = {name: part for name, part in schema.items() if name != "required"}
    if isinstance(schema.get("type"), str):
        optional["type"] = [schema["type"], "null"]
    if "properties" in schema:
        optional["properties"] = {name: make_optional(part) for name, part in schema["properties"].items()}
    return optional


def format_json(part: Any, indent: str = "", key: str = "") -> str:
    """Return JSON with each object on one line if it fits."""
    line = f"{indent}{key}{json.dumps(part)}"
    if len(line) < WIDTH or not isinstance(part, dict):
        return line
    members = ",\n".join(format_json(value, f"{indent}  ", f"{json.dumps(name)}: ") for name, value in part.items())
    return f"{indent}{key}{{\n{members}\n{indent}}}"


if __name__ == "__main__":
    for path, text in derive_files():
        path.write_text(text)
