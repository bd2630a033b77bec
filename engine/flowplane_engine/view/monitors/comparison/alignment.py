"""Asks r4pm for the fewest changes that make a case fit a net."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final
from uuid import UUID

from r4pm.bindings.conformance.case_centric.alignments import align_trace

if TYPE_CHECKING:
    from collections.abc import Mapping

    from flowplane_engine.view.monitors.comparison.model import Element
    from flowplane_engine.view.monitors.comparison.net import Net, Place

# If a running case has left out one step, calling the next one unexpected would cost the same. Skipping is cheaper.
_COSTS: Final = {"model_move_cost": 10, "log_move_cost": 11, "sync_move_cost": 0, "silent_move_cost": 0}
# Half of what the process may use. A state of the search was measured at about 300 bytes, and 3 for each place.
_MAX_SEARCH_BYTES: Final = 64 * 1024 * 1024


class TooManyStates(Exception):
    """The search for an alignment was given up."""


class NoWayToEnd(Exception):
    """No run of the net reaches its end."""


@dataclass(frozen=True)
class Alignment:
    """The elements that a case has left out, and its labels that the net does not allow where they are."""

    skipped: list[Element]
    unexpected: list[str]


class Aligner:
    """Aligns cases with one net."""

    def __init__(self, net: Net) -> None:
        self._transitions = {_name(len(net.owners) + number): it for number, it in enumerate(net.transitions)}
        arcs = []
        for name, transition in self._transitions.items():
            arcs += [_arc("PlaceTransition", _name(place), name, count) for place, count in transition.takes.items()]
            arcs += [_arc("TransitionPlace", name, _name(place), count) for place, count in transition.gives.items()]
        self._options: Any = {"cost_fn": _COSTS, "max_states": _MAX_SEARCH_BYTES // (300 + 3 * len(net.owners))}
        self._net: Any = {
            "places": {name: {"id": name} for name in map(_name, range(len(net.owners)))},
            "transitions": {name: {"id": name, "label": it.label} for name, it in self._transitions.items()},
            "arcs": arcs,
            "initial_marking": _marking(net.mark(net.start)),
            "final_markings": [_marking(net.mark(net.end))],
        }

    def align(self, labels: list[str]) -> Alignment:
        """Raises `TooManyStates` and `NoWayToEnd`."""
        try:
            moves: list[Any] = align_trace(self._net, labels, self._options)["moves"]
        except TypeError as error:
            # r4pm has one type for all errors.
            if "Unreachable" in str(error):
                raise NoWayToEnd from None
            if "LimitReached" in str(error):
                raise TooManyStates from None
            raise
        passed = (self._transitions[move["ModelMove"]["transition"]] for move in moves if "ModelMove" in move)
        return Alignment(
            [transition.element for transition in passed if transition.label and transition.element],
            [labels[move["LogMove"]["trace_event_index"]] for move in moves if "LogMove" in move],
        )


def _name(number: int) -> str:
    return str(UUID(int=number))


def _arc(kind: str, source: str, target: str, weight: int) -> dict[str, Any]:
    return {"from_to": {"type": kind, "nodes": [source, target]}, "weight": weight}


def _marking(tokens: Mapping[Place, int]) -> dict[str, int]:
    return {_name(place): count for place, count in tokens.items()}
