"""What to do about an incident."""

from __future__ import annotations

import re
from typing import Final

_INCIDENT_ADVICE: Final = {
    "evaluation": "Correct the variables that the expression reads, and retry.",
    "no_retries": "Fix the worker or the system that it calls, and retry.",
    "uncaught_error": "Fix the cause of the error and retry, or migrate to a version that catches it.",
    "no_matching_flow": "Correct the variables that the conditions read and retry, or move the token.",
    "process_not_found": "Deploy the called process, and retry.",
    "decision_not_found": "Deploy the decision, and retry.",
    "limit": "Make the instance or its variables smaller and retry, or cancel it.",
    "internal": "Retry. If the incident comes back, report it to an operator.",
}
# By the kind of incident and the engine's own words. The first that fits counts.
_BY_MESSAGE: Final = (
    (
        "evaluation",
        r"^The decision .* match, but with the hit policy",
        "Fix the decision table: change these rules so that they do not overlap, or choose another hit policy. "
        "Deploy it, and retry.",
    ),
    ("evaluation", "there is no variable '", "Set the missing variable and retry, or correct its name in the model."),
    (
        "evaluation",
        "^The decision ",
        "Check this part of the decision and its inputs. Deploy a corrected decision or set the variables, and retry.",
    ),
    (
        "evaluation",
        "is nested too deeply|no function ",
        "Correct the expression in the model, migrate to the new version, and retry.",
    ),
    *(
        (
            kind,
            "is left of the deployment",
            "Deploy the process together with the model that it calls, migrate to the new version, and retry.",
        )
        for kind in ("process_not_found", "decision_not_found")
    ),
    (
        "process_not_found",
        "^(?!No process with the id)",
        "Deploy a version of the called process that a call activity can start, and retry.",
    ),
    (
        "no_retries",
        "^The cluster has no secret ",
        "Add the secret under Settings, Integrations, Connectors and secrets, and retry.",
    ),
    (
        "no_retries",
        "^The instance's data repeats the placeholder",
        "Remove the secret's placeholder from the variables, and retry.",
    ),
    (
        "no_retries",
        "^The built-in agent ",
        "Correct the agent's settings in the model. To let this instance go on, edit the agent's variables, and retry.",
    ),
    (
        "no_retries",
        "^The agent has reached its limit of model calls",
        "Read the conversation. To let it go on, raise limits.maxModelCalls in the agent's variable data, and retry.",
    ),
    (
        "no_retries",
        "^The agent's conversation is too large",
        "Shorten the agent's variable toolCallResults, or lower memory.contextWindowSize in its data, and retry.",
    ),
    (
        "no_retries",
        "^The variable agentContext is not a conversation",
        "If your own worker has begun it, leave the agents to that worker on the page Connectors, and retry.",
    ),
    (
        "no_matching_flow",
        "which no token can reach",
        "Activate an element of that branch by a modification and retry, or move the token past the gateway.",
    ),
    ("limit", "to allow as much again", "If the model is at fault, cancel the instance. Otherwise retry to continue."),
    ("limit", "^Memory is nearly full", "Cancel the instances that were stopped at a limit, and retry."),
    ("limit", "^The node's memory is full", "Free some memory or give the cluster a larger size, and retry."),
    (
        "limit",
        "keeps splitting|keeps triggering itself|infinite recursion",
        "Correct the loop in the model and migrate to the new version, or cancel the instance.",
    ),
)


def advise(kind: str, message: str) -> str:
    """Return the advice for an incident of this kind with this message."""
    fitting = (advice for own, pattern, advice in _BY_MESSAGE if own == kind and re.search(pattern, message))
    return next(fitting, _INCIDENT_ADVICE.get(kind, "Retry."))
