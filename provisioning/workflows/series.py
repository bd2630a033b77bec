"""Sends one kind of change for several objects, one after the other, and records a single audit event."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from common.errors import ControlPlaneError, Temporary
from provisioning.errors import OutcomeUnknown, ViewUnavailable
from provisioning.selectors import ClusterDetail
from provisioning.workflows.audit_rules import SERIES_RULES
from provisioning.workflows.calls import ViewTokens, encode, send
from provisioning.workflows.changes import check_auditable, list_permissions
from provisioning.workflows.contract import ROUTES, Json
from tenants import audit
from tenants.actor import Actor

# With the timeout of one more call, a series ends before the database would end its transaction.
MAX_SECONDS = 10
_OUT_OF_TIME = "One request has no time for more."


@dataclass(slots=True)
class SeriesOutcome:
    """What has become of each object.

    Attributes:
        results: the response for each object that was changed.
        refusals: why each of the others stays as it is.
        remaining: the objects that the series has not reached or not confirmed, for the reason in `interruption`.
    """

    results: dict[str, Json] = field(default_factory=dict)
    refusals: dict[str, str] = field(default_factory=dict)
    remaining: list[str] = field(default_factory=list)
    interruption: str = ""


def change_each(
    actor: Actor,
    cluster: ClusterDetail,
    operation: str,
    names: Sequence[str],
    make_body: Callable[[str], Json] = lambda _: {},
) -> SeriesOutcome:
    """Run an operation that is safe to repeat once for each name, which also fills a variable part of its path.

    An error of `make_body` counts like one of the operation. Raises `NotPermitted`, and `ViewUnavailable` if the
    cluster does not answer from the start.
    """
    route = ROUTES[operation]
    action = SERIES_RULES[operation].action
    for permission in list_permissions(route):
        actor.require(permission)
    check_auditable(actor, cluster, action)
    outcome = SeriesOutcome()
    changes: dict[str, tuple[None, object]] = {}
    view_tokens = ViewTokens()
    deadline = time.monotonic() + MAX_SECONDS
    for name in dict.fromkeys(names):
        if outcome.interruption:
            outcome.remaining.append(name)
            continue
        target = route.fill(quote(name, safe="", errors="replace"))
        try:
            body = encode(make_body(name))
            outcome.results[name] = send(actor, cluster, route, target, body, is_change=True, view_tokens=view_tokens)
        except (ViewUnavailable, Temporary) as error:
            if isinstance(error, OutcomeUnknown):
                changes["confirmed"] = (None, False)
            elif not outcome.results:
                raise
            outcome.remaining.append(name)
            outcome.interruption = error.message
        except ControlPlaneError as error:
            outcome.refusals[name] = error.message
        if time.monotonic() > deadline:
            outcome.interruption = outcome.interruption or _OUT_OF_TIME
    if not outcome.remaining:
        outcome.interruption = ""
    count = sum(not result.get("is_replay") for result in outcome.results.values())
    if count or changes:
        audit.record(actor, action=action, target=cluster.row, changes={"count": (None, count), **changes})
    return outcome
