"""What a view asks its node for a scratch engine."""

from __future__ import annotations

import msgspec

from flowplane_engine.core.records.events import ProcessDeployed
from flowplane_engine.core.records.requests import AddDecisions, AddForm, ClusterVariable
from flowplane_engine.languages.bpmn.graph import ResourceKind


class WantedModel(msgspec.Struct, frozen=True):
    """A model that a process calls. Without an `id`, an expression may choose any of this kind.

    Attributes:
        is_bound: a binding may choose another version than the latest.
    """

    kind: ResourceKind
    id: str | None
    is_bound: bool = False


class ReadVersions(msgspec.Struct, tag="ReadVersions"):
    """Asks for the `Versions` of some models, and for those with some keys."""

    models: list[WantedModel] = []
    keys: list[int] = []


class Versions(msgspec.Struct):
    """Deployed versions, and what else their expressions can read.

    Attributes:
        is_complete: false if older versions or further models were left out for their size.
    """

    processes: list[ProcessDeployed] = []
    resources: list[AddDecisions | AddForm] = []
    cluster_variables: list[ClusterVariable] = []
    tenant_id: str = ""
    time_zone: str = ""
    is_complete: bool = True
