"""Aligns a monitor's variants with a model, and sums up what does not fit."""

from __future__ import annotations

import time
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, Any, Final, TypeAlias

import msgspec

from flowplane_engine.view.monitors.comparison.alignment import Aligner, NoWayToEnd, TooManyStates
from flowplane_engine.view.monitors.comparison.matching import Matcher
from flowplane_engine.view.monitors.comparison.model import Element, ModelError
from flowplane_engine.view.monitors.comparison.translation import SO_FAR, translate
from flowplane_engine.view.monitors.names import EVENT, Activity

if TYPE_CHECKING:
    from collections.abc import Iterable

    from flowplane_engine.view.monitors.comparison.job import Cases, Variant
    from flowplane_engine.view.monitors.comparison.model import Model

_Json: TypeAlias = dict[str, Any]
# An element that is skipped, or the key of an activity that is unexpected.
_Deviation: TypeAlias = Element | str

# After this much CPU time, the rarer variants are left out.
_MAX_SECONDS: Final = 20.0
_MAX_DEVIATIONS: Final = 100
_MAX_EXAMPLES: Final = 5
_MAX_EXAMPLE_STEPS: Final = 50
# Where an instance begins and ends is a matter of the engine's model, so the given model may leave these out.
_BOUNDS: Final = ("startEvent", "endEvent")
_TOO_LARGE: Final = "The model allows too many orders of its steps. Compare a model with fewer parallel paths."
_NO_WAY: Final = (
    "No case can reach the model's end. Look for a loop without an exit, or a parallel gateway that joins "
    "the paths of an exclusive one."
)


@dataclass(frozen=True)
class _Finding:
    """How a variant fits. It would need `most_changes` if none of its steps did."""

    variant: Variant
    deviations: list[_Deviation]
    changes: int
    most_changes: int


def compare(model: Model, cases: Cases) -> _Json:
    """Return the result that docs/run/monitors.md describes. Raises `ModelError`."""
    try:
        return _Comparison(model, cases).describe()
    except NoWayToEnd:
        raise ModelError(_NO_WAY) from None
    except TooManyStates:
        raise ModelError(_TOO_LARGE) from None


class _Comparison:
    def __init__(self, model: Model, cases: Cases) -> None:
        self._model = model
        self._cases = cases
        self._partial_count = cases.partial_count
        matcher = Matcher(model.elements)
        self._elements = {key: _match(matcher, activity) for key, activity in cases.activities.items()}
        self._labels: dict[Element, list[str]] = defaultdict(list)
        for key, elements in self._elements.items():
            for element in elements:
                self._labels[element].append(key)
        self._ended, self._running = (Aligner(translate(model, self._labels, is_running=it)) for it in (False, True))
        self._shortest_run = len(self._ended.align([]).skipped)

    def describe(self) -> _Json:
        findings = self._align_variants()
        compared = _count(it.variant for it in findings)
        fitting = _count(it.variant for it in findings if not it.changes)
        changes = sum(it.changes * it.variant.case_count for it in findings)
        most_changes = sum(it.most_changes * it.variant.case_count for it in findings)
        variants: dict[_Deviation, list[Variant]] = defaultdict(list)
        for finding in findings:
            for deviation in finding.deviations:
                variants[deviation].append(finding.variant)
        deviations = sorted(variants.items(), key=lambda item: -_count(item[1]))[:_MAX_DEVIATIONS]
        return {
            "case_count": self._cases.case_count,
            "compared_count": compared,
            "partial_count": self._partial_count,
            "running_count": _count(it.variant for it in findings if not it.variant.has_ended),
            "fitting_count": fitting,
            "fitting_share": fitting / compared if compared else None,
            "fitness": 1 - changes / max(most_changes, 1) if compared else None,
            "deviations": [self._describe_deviation(*item) for item in deviations],
            **self._describe_matches(variants),
        }

    def _align_variants(self) -> list[_Finding]:
        findings = []
        deadline = time.thread_time() + _MAX_SECONDS
        for variant in self._cases.variants:
            if time.thread_time() > deadline:
                break
            with suppress(TooManyStates):
                findings.append(self._align(self._leave_out_partial(variant)))
        if self._cases.variants and not findings:
            raise TooManyStates
        return [finding for finding in findings if finding.variant.case_count]

    def _leave_out_partial(self, variant: Variant) -> Variant:
        """Subtract the cases that appear after a gap in the middle of the model."""
        first = [key for key in variant.activities if self._elements[key]][:1]
        if not variant.after_gap_count:
            return variant
        alignment = self._running.align([*first, SO_FAR])
        if not (alignment.skipped or alignment.unexpected):
            return variant
        self._partial_count += variant.after_gap_count
        return msgspec.structs.replace(variant, case_count=variant.case_count - variant.after_gap_count)

    def _align(self, variant: Variant) -> _Finding:
        unknown = [key for key in variant.activities if self._is_unknown(key)]
        steps = self._merge_reports([key for key in variant.activities if self._elements[key]])
        if variant.has_ended:
            alignment = self._ended.align(steps)
        else:
            alignment = self._running.align([*steps, SO_FAR])
        if variant.is_end_guessed and alignment.skipped:
            so_far = self._running.align([*steps, SO_FAR])
            # The model continues after the guessed end, so the steps that are missing may still come.
            if len(so_far.skipped) < len(alignment.skipped) and len(so_far.unexpected) <= len(alignment.unexpected):
                alignment = so_far
                variant = msgspec.structs.replace(variant, has_ended=False)
        # A step in the wrong place is both missing and unexpected, but to call it skipped would be untrue.
        misplaced = {element for key in alignment.unexpected for element in self._elements[key]}
        skipped = [element for element in alignment.skipped if element not in misplaced]
        deviations: list[_Deviation] = [*skipped, *alignment.unexpected, *unknown]
        return _Finding(
            variant,
            list(dict.fromkeys(deviations)),
            changes=len(alignment.skipped) + len(alignment.unexpected) + len(unknown),
            most_changes=len(steps) + len(unknown) + (self._shortest_run if variant.has_ended else 0),
        )

    def _is_unknown(self, key: str) -> bool:
        return not self._elements[key] and self._cases.activities[key].kind not in _BOUNDS

    def _merge_reports(self, keys: list[str]) -> list[str]:
        """Count a step once that two systems report in a row, such as an event and the instance that it starts."""
        elements = self._elements
        return keys[:1] + [key for before, key in pairwise(keys) if key == before or elements[key] != elements[before]]

    def _describe_deviation(self, deviation: _Deviation, variants: list[Variant]) -> _Json:
        activities = self._cases.activities
        if isinstance(deviation, Element):
            kind = "skipped"
            problem = "was skipped"
            elements = [deviation]
            keys = self._labels[deviation]
        else:
            kind = "unexpected"
            elements = self._elements[deviation]
            keys = [deviation]
            if elements:
                problem = "happened where the model does not allow it"
            else:
                problem = "is not in the model"
        if elements:
            name = elements[0].title
        else:
            name = activities[keys[0]].name
        return {
            "kind": kind,
            "name": name,
            "element": elements[0].id if elements else None,
            "activity": activities[keys[0]].id if keys else None,
            "sentence": f"“{name}” {problem}.",
            "case_count": _count(variants),
            "variants": [
                {
                    "id": variant.id,
                    "case_count": variant.case_count,
                    "activities": [activities[key].name for key in variant.activities[:_MAX_EXAMPLE_STEPS]],
                }
                for variant in variants[:_MAX_EXAMPLES]
            ],
        }

    def _describe_matches(self, variants: dict[_Deviation, list[Variant]]) -> _Json:
        names = {key: {"activity": it.id, "name": it.name} for key, it in self._cases.activities.items()}
        return {
            "unknown_activities": [
                names[key] | {"case_count": _count(variants[key])} for key in names if self._is_unknown(key)
            ],
            "unseen_elements": [
                {"element": element.id, "name": element.name}
                for element in self._model.elements
                if element.is_expected and not self._labels[element]
            ],
            "matches": [
                names[key] | {"element": elements[0].id, "element_name": elements[0].title}
                for key, elements in self._elements.items()
                if elements
            ],
        }


def _match(matcher: Matcher, activity: Activity) -> list[Element]:
    if activity.kind == EVENT:
        return matcher.find(activity.id)
    elements = matcher.find(activity.id.rpartition("/")[2], activity.name)
    # The end event "Customer notified" is not a second "Notify the customer".
    return [element for element in elements if activity.kind not in _BOUNDS or element.kind.endswith("Event")]


def _count(variants: Iterable[Variant]) -> int:
    return sum(variant.case_count for variant in variants)
