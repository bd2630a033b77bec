"""Print the results as Markdown tables."""

from __future__ import annotations

from collections import Counter

from tools.bench.support.formatting import (
    describe_machine,
)


def print_heading(title: str, *about: str) -> None:
    print(f"\n### {title}\n")
    print("; ".join((describe_machine(), *about)) + ".\n", flush=True)


def print_row(*cells: object) -> None:
    print("| " + " | ".join(str(cell) for cell in cells) + " |", flush=True)


def print_separator(columns: int) -> None:
    print("|" + "---|" * columns, flush=True)


def format_counts(counted: Counter[str]) -> str:
    return ", ".join(f"{times} x {what}" for what, times in counted.most_common())
