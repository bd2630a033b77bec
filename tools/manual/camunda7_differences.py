"""The page of the differences from Camunda 7, from the table that also gives a deployment's warnings."""

from __future__ import annotations

from collections.abc import Iterator

from flowplane_engine.languages.bpmn.camunda7.difference_table import Difference, Unwarned, Warned
from flowplane_engine.languages.bpmn.warnings import WarningCode

from tools.manual.markup import code, summary, table


def _describe_row(row: Warned | Unwarned) -> tuple[str, str]:
    difference = f"**{row.title}** {row.text}"
    if isinstance(row, Unwarned):
        return difference, f"None, because {row.reason}."
    if row.code is WarningCode.RUNS_DIFFERENTLY:
        return difference, f"At {row.place}."
    return difference, f"{code(row.code)} at {row.place}."


def describe_differences() -> Iterator[str]:
    """Yield the page."""
    yield "# Differences from Camunda 7"
    yield (
        "This page lists where a model deliberately runs differently than in Camunda 7.24.0. Other pages have "
        "[the settings without effect](camunda7-models.md#what-is-accepted-with-a-warning), "
        "[the refused ones](camunda7-models.md#what-is-refused), and "
        "[the differences in the REST API](../build/camunda7.md#differences-in-the-rest-api)."
    )
    yield (
        "Where a model shows a difference, a deployment and "
        "[the migration report](../build/camunda7.md#check-your-models) warn at its element. The warning's code is "
        f"{code(WarningCode.RUNS_DIFFERENTLY)}, unless its row names another. The check evaluates no condition, so it "
        "may warn of a path that your instances never take."
    )
    for section in Difference.__subclasses__():
        yield f"## {summary(section).removesuffix('.')}"
        yield table(("difference", "warning"), (_describe_row(row.value) for row in section))
