"""Only event names, codes and counts leave a node's log."""

from __future__ import annotations

import pytest

from provisioning.backends.engine.log_excerpt import MAX_LINES, RESTARTED, build_excerpt

START, SHOWN = "2026-01-01 12:00:00,123 ERROR flowplane_engine.node ", "2026-01-01 12:00:00 ERROR "
FAILURE = "view_failed reason=KeyError at state.py:12 apply < node.py:3 <lambda> < cbhandles.pyx:6 uvloop.Handle._run"
LEFT_OUT = "(lines of other text left out: {})".format


@pytest.mark.parametrize(
    ("output", "shown"),
    [
        (f"{START}log_read partition=1 from=0 to=7", f"{SHOWN}log_read partition=1 from=0 to=7"),
        (START + FAILURE, SHOWN + FAILURE),
        (f"{START}failed export=secret key=7 to=2251799813685249 node=secret", f"{SHOWN}failed"),
        (f"{START}failed reason=secret order code=secret", f"{SHOWN}failed reason=…"),
        (f"{START}secret in a sentence", LEFT_OUT(1)),
        ("2026-01-01 12:00:00,123 ERROR aiokafka secret", LEFT_OUT(1)),
        (f"Traceback:\nKeyError: \0\r{START}secret", LEFT_OUT(2)),
        ("flowplane-engine: secret [disk_full]", "The node exited: the disk was full."),
        ("flowplane-engine: no [secret]", LEFT_OUT(1)),
    ],
)
def test_a_line_is_rebuilt_without_free_text(output, shown):
    assert build_excerpt(b"", output.encode()) == [shown]


def test_a_long_run_does_not_displace_the_one_before():
    lines = build_excerpt(f"{START}last".encode(), f"{START}again\n".encode() * 1000)
    assert lines == [f"{SHOWN}last", RESTARTED, *[f"{SHOWN}again"] * MAX_LINES]
