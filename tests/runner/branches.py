"""Print line and branch coverage by package, from coverage's JSON report on standard input."""

from __future__ import annotations

import json
import sys
from collections import Counter, defaultdict
from pathlib import Path

FIGURES = ("covered_lines", "num_statements", "covered_branches", "num_branches")


def main() -> None:
    packages: defaultdict[str, Counter[str]] = defaultdict(Counter)
    for name, file in json.load(sys.stdin)["files"].items():
        package = "/".join(Path(name).parent.parts[: 3 if name.startswith("engine/") else 1])
        for row in (package, "total"):
            packages[row].update({figure: file["summary"][figure] for figure in FIGURES})
    print(f"{'package':<36} lines  branches")
    for package, sums in sorted(packages.items()):
        lines, all_lines, branches, all_branches = (sums[figure] for figure in FIGURES)
        print(f"{package:<36}{lines / all_lines:6.0%}{branches / all_branches if all_branches else 1:10.0%}")


if __name__ == "__main__":
    main()
