"""Validate the settings with which a cluster sleeps when it is unused."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from provisioning.domain.sleep import explain_inability
from provisioning.errors import ConfirmationNeeded, UnsupportedChange
from provisioning.models import Cluster
from provisioning.policy.confirmations import needs_confirmation, voids_confirmation
from tenants.actor import Actor, PrincipalKind

_RISK = "This cluster is protected or not for development, and its clients must wait while it wakes."


class SleepSettings(NamedTuple):
    """What a request says about sleep. None leaves a setting unchanged."""

    when_unused: bool | None = None
    with_webhooks: bool | None = None
    is_confirmed: bool = False


def sleep_fields(
    actor: Actor, row: Cluster, settings: SleepSettings, changes: Mapping[str, Sequence[Any]]
) -> dict[str, bool]:
    """Return the fields to write. `changes` has what the same request changes besides.

    Raises:
        UnsupportedChange: the cluster cannot sleep.
        ConfirmationNeeded: only a person's confirmation lets it sleep.
    """
    stage, is_protected = (changes.get(name, [getattr(row, name)])[-1] for name in ("stage", "is_protected"))
    is_guarded = needs_confirmation(stage, is_protected=is_protected)
    is_confirmed = settings.is_confirmed and actor.kind is PrincipalKind.PERSON
    if settings.when_unused and not row.sleeps_when_unused:
        if inability := explain_inability(row.release_id, row.size.nodes):
            raise UnsupportedChange(inability, field="sleeps_when_unused")
        if is_guarded and not is_confirmed:
            advice = "A person must confirm that it may sleep, in its settings in the console."
            raise ConfirmationNeeded(f"{_RISK} {advice}", field="sleeps_when_unused")
    fields = {"sleeps_when_unused": settings.when_unused, "sleeps_with_webhooks": settings.with_webhooks}
    if settings.when_unused is False or voids_confirmation(changes):
        fields["is_sleep_confirmed"] = False
    elif is_guarded and is_confirmed:
        fields["is_sleep_confirmed"] = True
    return {name: value for name, value in fields.items() if value not in (None, getattr(row, name))}
