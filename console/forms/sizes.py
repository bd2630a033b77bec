"""The field for a size. A page asks three questions, and their answers select one of the available sizes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from django import forms

# The size that the page shows as chosen. Only another one needs new questions.
SHOWN_SIZE = "shown_size"


@dataclass(frozen=True, slots=True)
class Question:
    """One of the questions. Its input has the name of the size's attribute that answers it."""

    attribute: str
    title: str
    prompt: str

    def answer_of(self, size: Any) -> int:
        """Return the answer that leads to a size."""
        answer: int = getattr(size, self.attribute)
        return answer


AVAILABILITY = Question("replication_factor", "Availability", "May it stop while a node restarts?")
MEMORY = Question("memory_mib", "Memory", "How much does each node get?")
SCALE = Question("nodes", "Scale", "How many nodes share the work?")
QUESTIONS = (AVAILABILITY, MEMORY, SCALE)


class SizeLabel(str):
    """The label of a choice of size. It carries the size, from which the questions are computed."""

    size: Any


class SizeWidget(forms.RadioSelect):
    """Reads a size from the answers. `console.size_chooser` draws them."""

    @property
    def sizes(self) -> list[Any]:
        """The sizes to choose from. Of two with the same answers, the smaller one comes first."""
        return [label.size for _, label in self.choices if isinstance(label, SizeLabel)]

    def value_from_datadict(self, data: Mapping[str, Any], files: Any, name: str) -> Any:
        """Return the named size if it fits the answers, and otherwise the smallest one that does.

        An answer that the earlier ones rule out moves to the nearest that exists. The page then shows that size with
        its preview, and no button applies it before that.
        """
        answers = {it: int(text) for it in QUESTIONS if _is_number(text := data.get(it.attribute, ""))}
        fitting = self.sizes
        if not (answers and fitting):
            return data.get(name)
        for question, answer in answers.items():
            fitting = _keep_nearest(fitting, question, answer)
        slugs = [size.slug for size in fitting]
        return data[name] if data.get(name) in slugs else slugs[0]


def _is_number(text: str) -> bool:
    return text.isascii() and text.isdigit() and len(text) < 10


def _keep_nearest(sizes: Sequence[Any], question: Question, wanted: int) -> list[Any]:
    # Of two answers that are equally near, the smaller one costs less.
    nearest = min(map(question.answer_of, sizes), key=lambda answer: (abs(answer - wanted), answer))
    return [size for size in sizes if question.answer_of(size) == nearest]


def size_choices(sizes: Iterable[Any]) -> list[tuple[str, str]]:
    """Return size choices in ascending order: single nodes first, then by memory."""
    choices: list[tuple[str, str]] = []
    for size in sorted(sizes, key=_order):
        label = SizeLabel(size.name)
        label.size = size
        choices.append((size.slug, label))
    return choices


def _order(size: Any) -> tuple[Any, ...]:
    return size.nodes > 1, size.total_memory_mib, size.partitions, size.disk_mib, size.cpu_millis, size.slug
