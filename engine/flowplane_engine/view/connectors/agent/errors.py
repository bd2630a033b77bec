"""Why an agent cannot continue."""

from __future__ import annotations

from enum import StrEnum


class AgentErrorCode(StrEnum):
    """What a model's error expression reads in `error.code`. The values are those of Camunda's documentation."""

    MODEL_CALL = "FAILED_MODEL_CALL"
    FILTERED = "MODEL_RESPONSE_CONTENT_FILTERED"
    NO_JSON = "FAILED_TO_PARSE_RESPONSE_CONTENT"
    TOO_MANY_CALLS = "MAXIMUM_NUMBER_OF_MODEL_CALLS_REACHED"
    NO_PROMPT = "NO_USER_MESSAGE_CONTENT"
    # Camunda has no such code.
    TOO_LARGE = "CONVERSATION_TOO_LARGE"


class AgentFailed(Exception):
    """A failure that a model can handle. The message has no secret."""

    def __init__(self, code: AgentErrorCode, message: str, *, is_retryable: bool = False) -> None:
        super().__init__(message)
        self.code = code
        self.is_retryable = is_retryable
