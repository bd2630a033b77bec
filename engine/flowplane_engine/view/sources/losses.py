"""Reports a source that has lost records or keeps skipping them. Such a source does not lag."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.support.times import DAY
from flowplane_engine.view.stalls.stall import Reason, Stall, count_of

if TYPE_CHECKING:
    from collections.abc import Iterator

_MIN_SKIPS: Final = 3


class Loss(msgspec.Struct):
    """The latest time at which records were lost, or may have been."""

    at: int
    summary: str
    explanation: str


class Skipping(msgspec.Struct):
    """A series of skipped records. `used_count` is how many the source had used at the latest one."""

    since: int
    last_at: int = 0
    count: int = 0
    used_count: int = 0
    reason: str = ""

    def is_over(self, now: int, used_count: int, calm_ms: int) -> bool:
        """Return whether it has ended. A quiet topic does not show that its sender was fixed, so that takes longer."""
        return now - self.last_at > (calm_ms if used_count > self.used_count and self.count >= _MIN_SKIPS else DAY)


def find_losses(source_id: str, loss: Loss | None, skipping: Skipping | None, now: int) -> Iterator[Stall]:
    """Yield the stalls. They have the reason of a lag, so that the webhooks for sources get them."""
    reason = Reason.LAGGING_SOURCE
    if loss and now - loss.at < DAY:
        advice = "Check what is missing, and send it again. The source continues, and this report ends after a day."
        yield Stall(reason, loss.summary, loss.explanation, advice, 0, loss.at, source_id, variant="loss")
    if skipping and skipping.count >= _MIN_SKIPS:
        summary = "A Kafka source keeps skipping records"
        explanation = f"It has skipped {count_of(skipping.count, 'record')}. The latest reason: {skipping.reason}"
        advice = "Correct the sender and send the records again, or edit the source and let it go back to their time."
        yield Stall(reason, summary, explanation, advice, skipping.count, skipping.since, source_id, variant="skips")


def find_repetition(source_id: str, repetition: Loss | None, now: int) -> Iterator[Stall]:
    """Yield the stall of messages that the engine may have taken twice."""
    if repetition and now - repetition.at < DAY:
        advice = "Check their instances for duplicates. A longer time to live prevents this. The report lasts a day."
        texts = repetition.summary, repetition.explanation, advice
        yield Stall(Reason.LAGGING_SOURCE, *texts, 0, repetition.at, source_id, variant="repetition")
