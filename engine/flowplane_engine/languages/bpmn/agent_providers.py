"""Says where each generation of Camunda's element template puts the settings of a server with OpenAI's chat API."""

from __future__ import annotations

from typing import Final, NamedTuple

AGENT_TYPE: Final = "io.camunda.agenticai:aiagent-job-worker:1"
AGENT_V2_TYPE: Final = "io.camunda.agenticai:aiagent:subprocess:2"


class Provider(NamedTuple):
    """The one provider of a template that the built-in agent can call. Paths begin below `provider.NAME`.

    Attributes:
        paths: where each setting is.
        choices: the only value that each of these paths may have.
    """

    name: str
    paths: dict[str, str]
    choices: dict[str, str]

    @property
    def prefix(self) -> str:
        """What the target of each setting begins with."""
        return f"provider.{self.name}."

    def list_choices(self) -> dict[str, str]:
        """Return the only value that each of these targets may have."""
        return {"provider.type": self.name} | {self.prefix + path: it for path, it in self.choices.items()}

    def knows(self, path: str) -> bool:
        """Return whether a path is a setting, lies within one, or leads to one."""
        known = (*self.paths.values(), *self.choices)
        return any(f"{path}.".startswith(f"{it}.") or it.startswith(f"{path}.") for it in known)


PROVIDERS: Final = {
    AGENT_TYPE: Provider(
        "openaiCompatible",
        {
            "endpoint": "endpoint",
            "api_key": "authentication.apiKey",
            "headers": "headers",
            "query": "queryParameters",
            "timeout": "timeouts.timeout",
            "model": "model.model",
            "max_completion_tokens": "model.parameters.maxCompletionTokens",
            "temperature": "model.parameters.temperature",
            "top_p": "model.parameters.topP",
            "body": "model.parameters.customParameters",
        },
        {},
    ),
    AGENT_V2_TYPE: Provider(
        "openai",
        {
            "endpoint": "backend.custom.endpoint",
            "api_key": "backend.custom.authentication.apiKey",
            "headers": "backend.custom.headers",
            "query": "backend.custom.queryParameters",
            "timeout": "timeouts.timeout",
            "model": "model.model",
            "max_completion_tokens": "api.completions.maxCompletionTokens",
            "temperature": "api.completions.temperature",
            "top_p": "api.completions.topP",
            "effort": "api.completions.effort",
            "body": "backend.custom.bodyProperties",
        },
        {"api.type": "completions", "backend.type": "custom", "backend.custom.authentication.type": "apiKey"},
    ),
}
AGENT_TYPES: Final = tuple(PROVIDERS)
