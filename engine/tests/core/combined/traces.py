"""Writes the models and commands of a failed seed as text."""

from collections.abc import Iterator
from dataclasses import dataclass

from tests.core.combined.commands import Command
from tests.reference.model import Element, Model

UNINFORMATIVE_SETTINGS = ("id", "name", "isExecutable", "messageRef", "triggeredByEvent")


@dataclass
class Step:
    """A command, and the reason if the reference interpreter has refused it."""

    now_ms: int
    command: Command
    refusal: str = ""


def describe_run(seed: int, models: list[Model], steps: list[Step]) -> str:
    lines = [f"Seed {seed} has failed. To repeat it: make chaos NAME=models MODEL_SEED={seed}", "", "Commands:"]
    for number, step in enumerate(steps, 1):
        outcome = f" is refused. {step.refusal}" if step.refusal else ""
        lines.append(f"{number:3}. {step.command}{outcome}")
    for number, model in enumerate(models, 1):
        lines += ["", f"Model {number}:", *_describe_element(model.process, "  ")]
    return "\n".join(lines)


def _describe_element(element: Element, indent: str) -> Iterator[str]:
    details = {
        "event": "" if element.event.kind == "none" else f"{element.event.kind} {element.event.name}".strip(),
        **{name: value for name, value in element.settings.items() if name not in UNINFORMATIVE_SETTINGS},
        "inputs": dict(element.inputs),
        "outputs": dict(element.outputs),
        "listeners": {event: len(job_types) for event, job_types in element.listeners.items()},
        "handler": element.handler,
    }
    words = [element.kind, element.id, *(f"{name}: {value};" for name, value in details.items() if value)]
    words += [f"-> {flow.target.id}" + (f" if {flow.condition}" if flow.condition else "") for flow in element.outgoing]
    yield indent + " ".join(words)
    for child in element.children:
        yield from _describe_element(child, indent + "  ")
