"""The page of problems groups them by step, orders the steps by their weight, and filters them."""

import pytest

from console.workflows.stall_groups import group_stalls


def make_stall(summary, reason, step, count, **members):
    place = {"process_id": step and "orders", "process_name": "", "element_id": step, "element_name": step}
    members.setdefault("callers", [])
    return {"id": summary, "summary": summary, "explanation": "", "reason": reason, "count": count, **place, **members}


STALLS = [
    make_stall("Down", "node_down", None, 1),
    make_stall("Slow", "long_wait", "pack", 5, callers=[("shop", "Shop")]),
    make_stall("Declined", "incident", "pay", 2, weight=4),
    make_stall("Timeout", "incident", "pay", 2),
]


@pytest.mark.parametrize(
    ("wanted", "groups"),
    [
        ({}, [["Down"], ["Declined", "Timeout"], ["Slow"]]),
        ({"process": "shop"}, [["Slow"]]),
        ({"reason": "incident"}, [["Declined", "Timeout"]]),
        ({"search": " DECL"}, [["Declined"]]),
        ({"element": "pack"}, [["Slow"]]),
        ({"message": "o"}, [["Timeout"]]),
    ],
)
def test_the_cluster_comes_first_and_then_the_heaviest_step(wanted, groups):
    shown = group_stalls(STALLS, dict.fromkeys(("process", "element", "reason", "search", "message"), "") | wanted)
    assert [[it["summary"] for it in group] for group in shown] == groups
