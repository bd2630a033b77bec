"""The requests and responses about connectors and secrets."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import Attributed, Input, about


class ConnectorsChange(Input):
    """Who runs the REST connectors, inbound webhooks and AI agents."""

    is_enabled: Annotated[bool, about("While it is false, the jobs are left to your workers, and no webhook is open.")]
    runs_agents: Annotated[
        bool | None,
        about(
            "While it is false, the jobs of AI agents are left to your workers. By default, it stays.", since="1.10.0"
        ),
    ] = None


class SecretValue(Input):
    """No response has it."""

    value: Annotated[
        str,
        msgspec.Meta(min_length=1, max_length=8192),
        about("What connectors use in place of the secret's name. No response has it.", exact=True),
    ]
    is_setting: Annotated[
        bool | None,
        about("A setting, such as a region, is not masked. By default, a secret stays what it was.", since="1.8.0"),
    ] = None


class InboundWebhook(TypedDict):
    """A webhook of a latest version, or of one with running instances."""

    path: Annotated[str | None, about("At the cluster's address. Null without `workflows:write`: it is a credential.")]
    method: Annotated[str, about("The HTTP method that the model accepts.")]
    process_id: Annotated[str, about("The process's id in its model.")]
    definition_key: Annotated[str, about("The key of the process's version.")]
    element_id: Annotated[str, about("The element's id in its model.")]
    is_authenticated: Annotated[bool, about("Whether a sender needs a signature or credentials.")]
    problem: Annotated[str | None, about("Why it takes no requests.")]


class Connectors(TypedDict):
    """The switch, and the first 1,000 webhooks."""

    is_enabled: Annotated[bool, about("Whether the cluster runs REST connectors and inbound webhooks itself.")]
    runs_agents: NotRequired[Annotated[bool, about("From engine 1.10.0 on: whether that includes AI agents.")]]
    webhooks: Annotated[list[InboundWebhook], about("The addresses at which deployed models take requests.")]


class SecretMasking(TypedDict):
    """A place at which a connector has replaced a secret's value by `***`."""

    process_id: Annotated[str, about("The process's id in its model.")]
    element_id: Annotated[str, about("The connector's element in that process.")]
    part: Annotated[str, about("`body`, `headers`, `params`, `document`, `error`, or `response` for a webhook's own.")]
    count: Annotated[int, about("The number of calls or requests.")]
    last_at: Annotated[datetime, about("When the value was last replaced there.")]


class ConnectorSecret(Attributed):
    """A secret that the cluster has, or that a model needs."""

    name: Annotated[str, about("The name by which models refer to the secret.")]
    is_missing: Annotated[bool, about("True if a model needs it, and the cluster has no value for it.")]
    changed_at: Annotated[datetime | None, about("Null if it is missing, or comes from the engine's environment.")]
    process_ids: Annotated[list[str], about("The processes whose models use it.")]
    is_setting: NotRequired[Annotated[bool, about("From engine 1.8.0 on. A setting is not masked.")]]
    maskings: NotRequired[Annotated[list[SecretMasking], about("From engine 1.8.0 on: those of the last 30 days.")]]


class ConnectorSecrets(TypedDict):
    """The first 1,000, by name."""

    items: Annotated[list[ConnectorSecret], about("The first 1,000 secrets, by name and without their values.")]
    total: Annotated[int, about("How many there are in all.")]
