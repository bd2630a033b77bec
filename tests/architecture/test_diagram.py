"""The diagram in docs/develop/architecture.md matches the import contracts."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
Layers = list[frozenset[str]]


def contracts() -> list[Layers]:
    """Return the layers of each layers contract, outermost first, in the order of .importlinter.toml."""
    linter = tomllib.loads((ROOT / ".importlinter.toml").read_text())["tool"]["importlinter"]
    return [[_names(line) for line in entry["layers"]] for entry in linter["contracts"] if entry["type"] == "layers"]


def diagram() -> list[Layers]:
    """Return the chains of arrows in the document's diagrams, in order."""
    drawings = re.findall(r"```text\n(.*?)```", (ROOT / "docs/develop/architecture.md").read_text(), re.DOTALL)
    chains = re.sub(r"\s*->\s*", " -> ", "".join(drawings)).split("\n")
    return [[_names(link) for link in chain.split(" -> ")] for chain in chains if " -> " in chain]


def _names(line: str) -> frozenset[str]:
    return frozenset(re.findall(r"\w+", line))


def test_the_diagram_and_the_contracts_agree() -> None:
    assert diagram() == contracts()
