"""The messages that another partition has got, and may still return (`core.waits.lending`)."""

from __future__ import annotations

import msgspec

from flowplane_engine.core.records.requests import AskLoans, Loan, TellLoans


def merge_loans(loan: Loan, other: Loan | None) -> Loan:
    """Return a loan that covers both."""
    if other is None:
        return loan
    return min(loan[0], other[0]), max(loan[1], other[1])


class Loans(msgspec.Struct, array_like=True):
    """The loans to one partition, by their topics.

    Attributes:
        held, settled: what the last answer has named, and its number.
        asked, recent: the later loans from before the last question, and from after it.
        question: the number of the last question while it is unanswered, or 0.
        deleted_keys: the messages that a person has deleted, and that may be on their way back.
    """

    held: dict[int, Loan] = {}
    settled: int = 0
    asked: dict[int, Loan] = {}
    recent: dict[int, Loan] = {}
    question: int = 0
    deleted_keys: dict[int, None] = {}

    def add(self, topic: int, loan: Loan) -> None:
        """Note a message that was sent."""
        self.recent[topic] = merge_loans(loan, self.recent.get(topic))

    def note_question(self, question: AskLoans) -> None:
        """Let a question cover all loans so far."""
        for topic, loan in self.recent.items():
            self.asked[topic] = merge_loans(loan, self.asked.get(topic))
        self.recent = {}
        self.question = question.number
        self.deleted_keys.update(dict.fromkeys(question.deleted_keys))

    def settle(self, answer: TellLoans) -> Loans:
        """Return what is left after the answer to the last question."""
        held = {}
        if answer.ended is not None:
            ended = set(answer.ended)
            held = {topic: loan for topic, loan in self.held.items() if topic not in ended}
        return Loans(held | answer.held, answer.number, recent=self.recent)

    def shift(self, milliseconds: int) -> None:
        """Move all times back with the clock."""
        for table in (self.held, self.asked, self.recent):
            for topic, (time, expires_at) in table.items():
                table[topic] = time - milliseconds, expires_at - milliseconds
