"""Writes descriptive models in a few words, and compares cases with them."""

import re
from itertools import pairwise

from flowplane_engine.view.monitors.comparison.job import Cases, Variant
from flowplane_engine.view.monitors.comparison.model import read_model
from flowplane_engine.view.monitors.comparison.report import compare
from flowplane_engine.view.monitors.names import Activity

KINDS = {"start": "startEvent", "end": "endEvent", "xor": "exclusiveGateway", "and": "parallelGateway"}


def element(kind, name, inside="", **attributes):
    more = "".join(f' {key}="{value}"' for key, value in attributes.items())
    return f'<{kind} id="{name}" name="{name}"{more}>{inside}</{kind}>'


def event(kind, name, trigger, **attributes):
    return element(kind, name, f"<{trigger}EventDefinition/>", **attributes)


def flows(paths, *special):
    """Return the elements and flows of paths such as "start a xor b end, xor end". Other names are tasks."""
    text, chains = "".join(special), [path.split() for path in paths.split(",")]
    for name in dict.fromkeys(name for chain in chains for name in chain):
        if f'id="{name}"' not in text:
            text += element(KINDS.get(re.sub(r"\d", "", name), "task"), name)
    pairs = (pair for chain in chains for pair in pairwise(chain))
    return text + "".join(f'<sequenceFlow id="{a}-{b}" sourceRef="{a}" targetRef="{b}"/>' for a, b in pairs)


def definitions(content):
    return f'<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL">{content}</definitions>'.encode()


def model(paths, *special):
    return definitions(element("process", "process", flows(paths, *special)))


def compare_cases(content, counts):
    """`counts` maps cases such as "a b" to their number. One that ends with "..." is still running."""
    variants = [
        Variant(str(number), text.removesuffix("...").split(), count, has_ended=not text.endswith("..."))
        for number, (text, count) in enumerate(counts.items())
    ]
    activities = {name: Activity(name, name, "event") for variant in variants for name in variant.activities}
    return compare(read_model(content), Cases(activities, variants, sum(counts.values())))


def find_deviations(content, cases):
    """Return those of each case, as in "-a +b": a is skipped, and b is unexpected."""
    found = {case: [] for case in cases}
    for deviation in compare_cases(content, dict.fromkeys(cases, 1))["deviations"]:
        for variant in deviation["variants"]:
            found[list(cases)[int(variant["id"])]].append("-+"[deviation["kind"] == "unexpected"] + deviation["name"])
    return {case: " ".join(sorted(deviations)) for case, deviations in found.items()}
