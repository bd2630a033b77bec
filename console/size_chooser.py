"""What a page shows of the questions for a size. All of it is computed from the sizes that can be chosen."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from django.forms.boundfield import BoundField

from billing.pricing.money import format_money
from console.forms.sizes import AVAILABILITY, MEMORY, QUESTIONS, SCALE, Question
from console.labels import count_of, format_mebibytes
from provisioning.selectors.costs import SizeOffer, SizeOffers

# With fewer replicas, the loss of one leaves no majority.
_SURVIVING_REPLICAS = 3


@dataclass(frozen=True, slots=True)
class Option:
    """One radio button."""

    value: str
    title: str
    notes: Sequence[str]
    is_chosen: bool = False
    is_missing: bool = False
    is_beyond_plan: bool = False


@dataclass(frozen=True, slots=True)
class Row:
    """One question with its options."""

    name: str
    title: str
    prompt: str
    options: Sequence[Option]


@dataclass(frozen=True, slots=True)
class SizeChooser:
    """The rows for the chosen size. A fourth one appears if several sizes have the same three answers."""

    size: Any
    offer: SizeOffer
    rows: Sequence[Row]

    @property
    def summary(self) -> str:
        """The three answers."""
        return ", ".join(_title(question, question.answer_of(self.size)) for question in QUESTIONS)


def build_chooser(field: BoundField, sizes: Sequence[Any], offers: SizeOffers) -> SizeChooser:
    """Return the questions for a field that has at least one size."""
    chosen = next((size for size in sizes if size.slug == field.value()), sizes[0])
    as_available = _keep_like(sizes, chosen, AVAILABILITY)
    with_memory = _keep_like(as_available, chosen, MEMORY)
    alike = _keep_like(with_memory, chosen, SCALE)
    rows = [
        _ask(AVAILABILITY, sizes, sizes, chosen, offers),
        _ask(MEMORY, as_available, as_available, chosen, offers),
        _ask(SCALE, as_available, with_memory, chosen, offers),
    ]
    if len(alike) > 1:
        options = [_offer_size(size, chosen, offers) for size in alike]
        rows.append(Row(field.html_name, "Partitions and disk", "Partitions can be added, but not removed.", options))
    return SizeChooser(chosen, offers.by_size[chosen.slug], rows)


def _keep_like(sizes: Sequence[Any], chosen: Any, question: Question) -> list[Any]:
    return [size for size in sizes if question.answer_of(size) == question.answer_of(chosen)]


def _ask(question: Question, listed: Sequence[Any], possible: Sequence[Any], chosen: Any, offers: SizeOffers) -> Row:
    """Return a row with the answers of the `listed` sizes. Only those of the `possible` ones can be chosen."""
    options = []
    for answer in sorted({question.answer_of(size) for size in listed}):
        title = _title(question, answer)
        sizes = [size for size in possible if question.answer_of(size) == answer]
        if not sizes:
            amounts = sorted({size.memory_mib for size in listed if question.answer_of(size) == answer})
            reason = f"Only with {' or '.join(map(format_mebibytes, amounts))}"
            options.append(Option(str(answer), title, [reason], is_missing=True))
            continue
        notes = [_explain_availability(answer)] if question is AVAILABILITY else []
        options.append(
            Option(
                str(answer),
                title,
                [*notes, *_state_price(sizes, offers)],
                is_chosen=answer == question.answer_of(chosen),
                is_beyond_plan=all(offers.by_size[size.slug].exceeds for size in sizes),
            )
        )
    return Row(question.attribute, question.title, question.prompt, options)


def _offer_size(size: Any, chosen: Any, offers: SizeOffers) -> Option:
    title = f"{count_of(size.partitions, 'partition')}, {format_mebibytes(size.disk_mib)} of disk"
    return Option(
        size.slug,
        title,
        [size.name, *_state_price([size], offers)],
        is_chosen=size is chosen,
        is_beyond_plan=offers.by_size[size.slug].exceeds is not None,
    )


def _title(question: Question, answer: int) -> str:
    if question is MEMORY:
        return format_mebibytes(answer)
    return count_of(answer, "replica" if question is AVAILABILITY else "node")


def _explain_availability(replicas: int) -> str:
    return "Keeps running if a node fails" if replicas >= _SURVIVING_REPLICAS else "Stops while a node restarts"


def _state_price(sizes: Sequence[Any], offers: SizeOffers) -> list[str]:
    """Return the price of these sizes for a month as one note, or none for a reader who sees no prices."""
    prices = {price for size in sizes if (price := offers.by_size[size.slug].monthly_price) is not None}
    if not (prices and offers.currency):
        return []
    lowest = format_money(min(prices), offers.currency)
    return [f"From {lowest}" if len(prices) > 1 else lowest]
