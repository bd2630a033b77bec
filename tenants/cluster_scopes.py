"""The scopes of a cluster's credentials, and who may grant them. A credential without scopes is unrestricted."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from common.errors import InvalidRequest, NotPermitted
from flowplane_shared.job_types import COMPATIBLE_SCOPES, LIMITED_SCOPE
from tenants.actor import Actor
from tenants.roles import Permission


class ClusterScope(NamedTuple):
    """What a scope allows, and what its granter needs besides `credentials:write`: the same right over the view."""

    label: str
    needs: tuple[Permission, ...] = ()


_READ, _VARIABLES, _WRITE = Permission.WORKFLOWS_READ, Permission.VARIABLES_READ, Permission.WORKFLOWS_WRITE
_OF_WORKERS = {
    "jobs:work": ClusterScope("Work on jobs"),
    "instances:write": ClusterScope("Start and change single instances"),
    "instances:read": ClusterScope("Search instances, with their variables", (_READ, _VARIABLES)),
    "messages:publish": ClusterScope("Send messages, signals and events"),
    "user_tasks:work": ClusterScope("Work on user tasks"),
    "models:deploy": ClusterScope("Deploy models"),
}
# What an unrestricted credential may do.
CLUSTER_SCOPES = {
    **_OF_WORKERS,
    "models:delete": ClusterScope("Delete models"),
    "workflows:read": ClusterScope("View the history and its settings", (_READ,)),
    "variables:read": ClusterScope("View variables in the history", (_VARIABLES,)),
    "workflows:write": ClusterScope("Run batch operations and change settings, such as exports", (_WRITE,)),
    "models:write": ClusterScope("Edit and deploy drafts", (Permission.MODELS_WRITE,)),
    "tasks:manage": ClusterScope("Manage members’ task lists", (Permission.TASKS_WORK, Permission.TASKS_MANAGE)),
    "data:erase": ClusterScope("Erase data, change retention and limits", (_WRITE, Permission.CLUSTERS_DELETE)),
}
KNOWN_SCOPES = {**CLUSTER_SCOPES, LIMITED_SCOPE: ClusterScope("Work only on jobs of listed types")}
WORKER_SCOPES = tuple(sorted(_OF_WORKERS))
# All the rights over the view that a release without scopes has.
_OF_EARLIER_RELEASES = ("workflows:read", "variables:read", "workflows:write")


def list_grantable(actor: Actor) -> list[str]:
    """Return the scopes that the actor may grant."""
    return [name for name, scope in CLUSTER_SCOPES.items() if actor.permissions.issuperset(scope.needs)]


def covers_earlier_releases(scopes: Collection[str]) -> bool:
    """Return whether these scopes allow all that an unrestricted credential could do before there were any."""
    return {*WORKER_SCOPES, *_OF_EARLIER_RELEASES}.issubset(scopes)


def find_narrowing(actor: Actor) -> list[str]:
    """Return the scopes that an unrestricted credential gets when this actor extends its use, or [] for no change.

    Whoever could rotate it before there were scopes still can. It loses only the later rights that they lack.
    """
    grantable = sorted(list_grantable(actor))
    return grantable if len(grantable) < len(CLUSTER_SCOPES) and covers_earlier_releases(grantable) else []


def clean_names(scopes: Iterable[str]) -> list[str]:
    """Return known scopes, sorted. Raises `InvalidRequest`."""
    names, choice = sorted(set(scopes)), f"Choose from: {', '.join(KNOWN_SCOPES)}."
    if unknown := [name for name in names if name not in KNOWN_SCOPES]:
        raise InvalidRequest(f"“{unknown[0]}” is not a scope of a cluster’s credential. {choice}", field="scopes")
    if not names:
        raise InvalidRequest(f"Give at least one scope. {choice}", field="scopes")
    if LIMITED_SCOPE in names and (bypassing := [name for name in names if name not in COMPATIBLE_SCOPES]):
        raise InvalidRequest(
            f"A credential that is limited to job types cannot have {', '.join(bypassing)}, which would bypass its "
            f"list. It can have only these scopes: {', '.join(sorted(COMPATIBLE_SCOPES))}.",
            field="scopes",
        )
    return names


def choose_scopes(actor: Actor, requested: Collection[str], *, enforces_scopes: bool) -> list[str]:
    """Return a new credential's scopes. Without a request, it gets as much as the actor may grant."""
    if requested:
        chosen = clean_names(requested)
    else:
        grantable = sorted(list_grantable(actor))
        chosen = grantable if enforces_scopes and len(grantable) < len(CLUSTER_SCOPES) else []
    require_grantable(actor, chosen, enforces_scopes=enforces_scopes)
    return chosen


def require_grantable(actor: Actor, scopes: Collection[str], *, enforces_scopes: bool) -> None:
    """Raise `NotPermitted` if a credential with these scopes can do something in the view that the actor cannot."""
    advice = "give it fewer scopes" if enforces_scopes else "upgrade the cluster to 1.7.0 or later, which has scopes"
    for name in scopes or (CLUSTER_SCOPES if enforces_scopes else _OF_EARLIER_RELEASES):
        for permission in KNOWN_SCOPES[name].needs:
            if permission not in actor.permissions:
                what = (
                    f"A credential with the scope “{name}”"
                    if scopes
                    else f"An unrestricted credential includes “{name}”, and"
                )
                raise NotPermitted(
                    f"{what} can be granted only with “{permission}”, which you lack. Ask an admin, or {advice}.",
                    permission=str(permission),
                )
