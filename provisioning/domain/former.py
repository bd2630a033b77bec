"""All that the lower layers know of the package `provisioning.former`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import cache
from pkgutil import resolve_name
from typing import Any, Protocol
from uuid import UUID


@dataclass(frozen=True, slots=True)
class FormerEngine:
    """The observed state of a cluster's former engine.

    Attributes:
        is_running: at least one of its processes or pods is running.
        locations: the folders or volumes that hold its data, worded for the customer.
        has_successor: the new engine has been started for this cluster.
    """

    is_running: bool = False
    locations: tuple[str, ...] = ()
    has_successor: bool = False


class FormerEngines(Protocol):
    """A region's former engines. Only `observe` is called without a request from the owner.

    As in `ClusterBackend`, methods are quick, idempotent and fenced, and they raise the same errors. They never touch
    the cluster's new engine.
    """

    def observe(self, cluster_id: UUID) -> FormerEngine:
        """Return the observed state. Writes nothing and sends no request to the engine."""

    def stop(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """Request a permanent stop of the former engine, keeping its data. Return True once it has fully stopped.

        After that, `ClusterBackend.start` can start the new engine, with no data and at the same endpoint.
        """

    def delete_data(self, cluster_id: UUID, *, fencing_token: int) -> bool:
        """Start deleting a stopped former engine's data, but not its backups. Return True if nothing is left."""


class FormerHook(Enum):
    """A function of that package. It is looked up by name, because the package imports the layers that call it."""

    REFUSAL = "policy:refusal"
    IS_RELEVANT = "policy:is_relevant"
    DETAIL = "details:former_engine_of"
    VALIDATE_DELETION = "validators:validate_deletion"
    VALIDATE_UNDO_DELETION = "validators:validate_undo_deletion"
    EXECUTE = "reconciling:execute"
    LOCAL_ENGINES = "local:LocalFormerEngines"
    KUBERNETES_ENGINES = "kubernetes:KubernetesFormerEngines"

    def __call__(self, *arguments: object) -> Any:
        """Call the function."""
        return find_hook(self)(*arguments)


@cache
def find_hook(hook: FormerHook) -> Callable[..., Any]:
    """Import the hook's module, and return its function."""
    function: Callable[..., Any] = resolve_name(f"provisioning.former.{hook.value}")
    return function
