"""What goes wrong with a Kafka, in sentences."""

from __future__ import annotations

from typing import Final

from flowplane_engine.view.outbound.errors import RemoteFailed

UNKNOWN_TOPIC: Final = 3
NO_LEADER: Final = 5
# By the protocol's error codes.
_SENTENCES: Final = {
    UNKNOWN_TOPIC: "Kafka has no topic {topic}. Create it, or check its name.",
    NO_LEADER: "A partition of the topic {topic} has no leader.",
    6: "A partition of the topic {topic} has moved to another broker.",
    19: "The topic {topic} has too few replicas in sync.",
    29: "Kafka denies this user access to the topic {topic}.",
}


def to_failure(code: int, topic: str) -> RemoteFailed:
    """Return the failure for a broker's error code."""
    sentence = _SENTENCES.get(code, "Kafka answers with its error code {code} for the topic {topic}.")
    return RemoteFailed(sentence.format(code=code, topic=topic))


def check_code(code: int, topic: str) -> None:
    """Raise `RemoteFailed` unless a broker's error code is 0."""
    if code:
        raise to_failure(code, topic)
