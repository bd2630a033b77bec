"""Benchmark results and their Markdown table."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence


@dataclass(frozen=True, slots=True)
class Figure:
    """A measured value and its goal, if it has one: an upper or lower bound."""

    what: str
    value: float
    goal: float | None
    unit: str
    method: str
    is_at_most: bool = True

    @property
    def is_met(self) -> bool:
        """Return whether the goal is met."""
        if self.goal is None:
            return False
        return self.value <= self.goal if self.is_at_most else self.value >= self.goal

    def row(self) -> str:
        """Return a row of the table."""
        if self.goal is None:
            return f"| {self.what} | {_show(self.value)} {self.unit} | | | {self.method} |"
        bound = "at most" if self.is_at_most else "at least"
        distance = abs(self.value - self.goal)
        if self.is_met:
            result = "met"
        elif self.goal == 0:
            result = f"missed by {_show(distance)} {self.unit}"
        elif distance / self.goal < 0.01:
            result = "missed by less than 1%"
        else:
            result = f"missed by {distance / self.goal:.0%}"
        return (
            f"| {self.what} | {_show(self.value)} {self.unit} | {bound} {_show(self.goal)} {self.unit} | {result} "
            f"| {self.method} |"
        )


def table(figures: Sequence[Figure]) -> str:
    """Return all figures as Markdown; the last line counts the goals that are met."""
    lines = ["| what | measured | goal | | method |", "|---|---|---|---|---|", *(figure.row() for figure in figures)]
    met = sum(figure.is_met for figure in figures)
    return "\n".join([*lines, "", f"goals met: {met} of {sum(figure.goal is not None for figure in figures)}"])


def _show(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"
