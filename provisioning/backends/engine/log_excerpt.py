"""Reduces a node's output to what may leave its region.

The engine logs no workflow state, but a library's message or a traceback may quote some. So no line is passed on: each
is rebuilt from its time, its event's name and the fields listed here.
"""

from __future__ import annotations

import re
from itertools import groupby

from provisioning.backends.engine.node import EXITS

# Of each run: the present one and the one before it.
MAX_LINES = 100
MAX_BYTES = 256 * 1024
RESTARTED = "--- restarted"

_EVENT = re.compile(
    r"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d),\d{3} (INFO|WARNING|ERROR|CRITICAL) flowplane_engine[\w.]* "
    r"([a-z_]{1,48})((?: [a-z_]+=.*)?)",
    re.ASCII,
)
# An instance's key has 16 digits.
_COUNT = re.compile(
    r"(partitions?|node|position|from|to|after|had|term|epoch|records|attempts|errno|status|milliseconds)=-?[0-9]{1,12}"
    r"|(version|release)=[0-9.]{5,11}|(problem|code)=[a-z_]{1,32}"
)
_FRAME = r"(\w{1,40}\.pyx?|<frozen [\w.]{1,40}>):\d{1,5} [\w.<>]{1,60}"
# A code, or an exception's type and places, as the engine's `describe_failure` writes them.
_REASON = re.compile(rf"[a-z_]{{1,32}}|\w{{1,60}} at {_FRAME}( < {_FRAME}){{0,5}}", re.ASCII)
_EXIT = re.compile(r"flowplane-engine: .* \[(\w+)\]")
_CAUSES = dict(EXITS.values())


def build_excerpt(earlier: bytes, present: bytes) -> list[str]:
    """Return the ends of the output from before the node's last start, and since."""
    before = _reduce(earlier)
    if before and before[-1] != RESTARTED:
        before.append(RESTARTED)
    return before + _reduce(present)


def _reduce(output: bytes) -> list[str]:
    lines: list[str] = []
    rebuilt = (_rebuild(line.decode(errors="replace")) for line in output.split(b"\n") if line)
    for is_known, group in groupby(rebuilt, bool):
        run = list(group)
        lines += run if is_known else [f"(lines of other text left out: {len(run)})"]
    return lines[-MAX_LINES:]


def _rebuild(line: str) -> str:
    if line.startswith(RESTARTED):
        return RESTARTED
    if (found := _EXIT.fullmatch(line)) and found[1] in _CAUSES:
        return f"The node exited: {_CAUSES[found[1]]}."
    if not (found := _EVENT.fullmatch(line)):
        return ""
    # A reason comes last, and may be free text that looks like further fields.
    fields, _, reason = found[4].partition(" reason=")
    kept = [field for field in fields.split()[:10] if _COUNT.fullmatch(field)]
    if reason:
        kept.append(f"reason={reason if _REASON.fullmatch(reason) else '…'}")
    return " ".join((*found.group(1, 2, 3), *kept))
