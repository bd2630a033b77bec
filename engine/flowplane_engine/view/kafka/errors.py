"""What goes wrong with a Kafka, in sentences."""

from __future__ import annotations

from typing import Final

# By the protocol's error codes.
_SENTENCES: Final = {
    3: "Kafka has no topic {topic}. Create it, or check its name.",
    5: "A partition of the topic {topic} has no leader.",
    6: "A partition of the topic {topic} has moved to another broker.",
    19: "The topic {topic} has too few replicas in sync.",
    29: "Kafka denies this user access to the topic {topic}.",
}


class KafkaFailed(Exception):
    """Kafka cannot be used now. The message is for the tenant, not for a log. It has no secret and no record."""


def check_code(code: int, topic: str) -> None:
    """Raise `KafkaFailed` if a broker's error code for a topic is not 0."""
    if code:
        sentence = _SENTENCES.get(code, "Kafka answers with its error code {code} for the topic {topic}.")
        raise KafkaFailed(sentence.format(code=code, topic=topic))
