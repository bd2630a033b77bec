"""From the view's graph of a monitor to its figures and its picture."""

from collections import Counter
from itertools import pairwise

import pytest

from console.monitors.discovery import END, START, discover
from console.monitors.drawing import draw_graph
from console.monitors.text_metrics import format_wait, shorten, wrap


def discovered(variants, ends="z", stuck="", returns=(), has_given_ends=True, kind="event"):
    """Each letter of a variant is an activity, and its system is "upper" or "lower". A step takes a second."""
    steps = [name for path, count in variants.items() for name in path * count]
    edges = Counter(pair for path, count in variants.items() for pair in list(pairwise(path)) * count)
    activities = [
        {"id": name, "name": name, "kind": kind, "system": "upper" if name.isupper() else "lower", "count": count}
        | {"is_end": name in ends, "stuck_count": stuck.count(name)}
        | {"start_count": sum(n for path, n in variants.items() if path[0] == name)}
        | {"end_count": sum(n for path, n in variants.items() if path[-1] == name)}
        for name, count in Counter(steps).most_common()
    ]
    graph = {
        "case_count": sum(variants.values()),
        "activities": activities,
        "edges": [{"source": a, "target": b, "count": n, "typical_ms": 1000} for (a, b), n in edges.most_common()],
        "returns": [{"system": "lower", "via": "upper", "count": count} for count in returns],
    }
    listed = [
        {"activities": [{"id": name} for name in path], "case_count": count, "mean_ms": 1000 * (len(path) - 1)}
        for path, count in variants.items()
    ]
    return discover(graph, listed, has_given_ends=has_given_ends)


def pairs(paths):
    return {(it["source"] + it["target"]).replace(START, "<").replace(END, ">") for it in paths}


def test_only_a_case_that_has_not_passed_an_end_is_open_and_it_has_no_duration():
    found = discovered({"abz": 3, "abzm": 2, "abcdez": 1, "ab": 20, "am": 1})
    assert (found.case_count, found.open_count, found.typical_ms) == (27, 21, 2000)
    assert {it["source"]: it["count"] for it in found.paths if it["target"] == END} == {"z": 4, "m": 2}


def test_a_learned_end_that_cases_pass_early_on_does_not_make_them_complete():
    found = discovered({"a": 5, "abcz": 9, "abzc": 2, "ab": 3}, ends="az", has_given_ends=False)
    assert {name: it["open_count"] for name, it in found.activities.items() if it["open_count"]} == {"b": 3}


def test_a_process_without_a_complete_case_has_no_duration_and_no_end():
    found = discovered({"ab": 2})
    assert (found.typical_ms, draw_graph(found, 0, lambda _: "").end) == (None, None)


def test_a_return_is_the_path_home_from_a_system_that_the_case_went_to():
    found = discovered({"aBCz": 10, "Dz": 9, "aDz": 1}, returns=[11])
    assert pairs(it for it in found.paths if it["is_return"]) == {"Cz"}


def test_the_figures_of_an_earlier_engine_are_estimates_in_which_no_case_ends_midway():
    found = discovered({"abz": 9, "ab": 11}, ends="bz", has_given_ends=False, kind="serviceTask")
    assert (found.open_count, found.typical_ms, found.guessed_ends, found.is_estimated) == (11, 2000, ["z"], True)


def test_rare_paths_are_hidden_but_stuck_cases_and_the_way_to_them_are_not():
    found = discovered({"abz": 97, "az": 1, "arz": 1, "as": 1}, stuck="s")
    assert pairs(found.select(5)[1]) == {"<a", "ab", "bz", "z>", "as"}
    assert [draw_graph(found, percentage, lambda _: "").hidden_count for percentage in (0, 5)] == [0, 3]


def test_a_tangle_begins_without_its_rare_paths_and_is_never_drawn_whole():
    names = [chr(0x400 + number) for number in range(60)]
    found = discovered({"abz": 5000} | {f"{one}{other}z": 1 for one in names for other in names[:12]})
    assert (found.readable_percentage, discovered({"abz": 5000, "az": 1}).readable_percentage) == (1, 0)
    drawing = draw_graph(found, 0, lambda _: "")
    assert (len(drawing.boxes), len(drawing.arrows) <= 81) == (40, True)


def test_a_busier_path_is_thicker_and_has_its_count_and_wait():
    arrows = draw_graph(discovered({"abz": 1200, "aaz": 1}), 0, lambda _: "").arrows
    assert (arrows[0].count, arrows[0].wait, arrows[0].thickness) == ("1", "· 1 s", "1.0")
    assert (arrows[-1].count, arrows[-1].thickness) == ("1,201", "4.0")


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ("Issue the invoice", ["Issue the", "invoice"]),
        ("com.shop.order.paid", ["com.shop.", "order.paid"]),
        ("com.shop.order.item.reserved", ["com.shop.", "order…erved"]),
        ("Bestellungsbestätigung", ["Beste…igung"]),
        ("注文を受け付けました", ["注文…した"]),
    ],
)
def test_a_name_takes_at_most_two_lines(text, lines):
    assert wrap(text, 12) == lines


def test_a_wait_has_one_unit():
    waits = {0: "0 ms", 40: "40 ms", 4440: "4.4 s", 59_000: "59 s", 90_000: "1.5 min", 10**7: "2.8 h", 10**9: "12 days"}
    assert {it: format_wait(it) for it in waits} == waits


def test_a_text_that_fits_is_not_shortened():
    assert shorten("order.placed", 12) == "order.placed"
