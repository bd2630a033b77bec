"""The requests and responses about connectors and secrets."""

from datetime import datetime
from typing import Annotated, NotRequired, TypedDict

import msgspec

from flowplane_engine.protocol.types import Attributed, Input, about


class ConnectorsChange(Input):
    """Who runs the REST connectors and inbound webhooks."""

    is_enabled: Annotated[bool, about("While it is false, the jobs are left to your workers, and no webhook is open.")]


class SecretValue(Input):
    """No response has it."""

    value: Annotated[str, msgspec.Meta(min_length=1, max_length=8192), about(exact=True)]
    is_setting: Annotated[
        bool | None,
        about("A setting, such as a region, is not masked. By default, a secret stays what it was.", since="1.8.0"),
    ] = None


class InboundWebhook(TypedDict):
    """A webhook of a latest version, or of one with running instances."""

    path: Annotated[str | None, about("At the cluster's address. Null without `workflows:write`: it is a credential.")]
    method: str
    process_id: str
    definition_key: str
    element_id: str
    is_authenticated: bool
    problem: Annotated[str | None, about("Why it takes no requests.")]


class Connectors(TypedDict):
    """The switch, and the first 1,000 webhooks."""

    is_enabled: bool
    webhooks: list[InboundWebhook]


class SecretMasking(TypedDict):
    """A place at which a connector has replaced a secret's value by `***`."""

    process_id: str
    element_id: str
    part: Annotated[str, about("`body`, `headers`, `params`, `document`, `error`, or `response` for a webhook's own.")]
    count: Annotated[int, about("The number of calls or requests.")]
    last_at: datetime


class ConnectorSecret(Attributed):
    """A secret that the cluster has, or that a model needs."""

    name: str
    is_missing: bool
    changed_at: Annotated[datetime | None, about("Null if it is missing, or comes from the engine's environment.")]
    process_ids: list[str]
    is_setting: NotRequired[Annotated[bool, about("From engine 1.8.0 on. A setting is not masked.")]]
    maskings: NotRequired[Annotated[list[SecretMasking], about("From engine 1.8.0 on: those of the last 30 days.")]]


class ConnectorSecrets(TypedDict):
    """The first 1,000, by name."""

    items: list[ConnectorSecret]
    total: int
