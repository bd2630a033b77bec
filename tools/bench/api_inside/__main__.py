"""Run the measurements that the arguments name."""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path
from uuid import UUID

from tools.bench.api_inside.cpu import create, read, row_level_security
from tools.bench.api_inside.inputs import BenchInputs, make_callers, page_positions
from tools.bench.api_inside.statements import count


def main(arguments: Sequence[str]) -> None:
    """Run the command named by the first argument."""
    command, *rest = arguments
    if command == "callers":
        print(json.dumps([asdict(caller) for caller in make_callers(int(rest[0]))]))
    elif command == "positions":
        positions = page_positions(UUID(rest[0]), int(rest[1]))
        print(json.dumps({page: asdict(position) for page, position in positions.items()}))
    else:
        programs: dict[str, Callable[[BenchInputs], None]] = {
            "count": count,
            "create": partial(create, has_broker=True),
            "create-without-broker": partial(create, has_broker=False),
            "read": read,
            "row-level-security": row_level_security,
        }
        programs[command](BenchInputs.load(Path(rest[0])))


if __name__ == "__main__":
    main(sys.argv[1:])
