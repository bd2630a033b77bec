"""Gives a running instance the business id that it has started without."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flowplane_engine.core.records.events import BusinessIdAssigned
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.core.state.formats import BUSINESS_ID_FORMAT, check_format, require_format

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import ElementInstance


def check_assignment(tokens: Tokens, instance: ElementInstance, business_id: str) -> bool:
    """Return False if a process instance has this id already. Raises `CommandRejected` if it cannot take it."""
    if instance.find_business_id() == business_id:
        return False
    if tokens.state.controls.unique_business_ids:
        # The instance may run on another partition than the id's lock.
        reason = "This cluster keeps business ids unique, so an instance can only get one when it starts."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    if instance.parent is not None:
        reason = (
            f"The instance {instance.key} was called by another one. Only a top-level instance takes a business id."
        )
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    if instance.business_id:
        reason = f"The instance {instance.key} has another business id already, which cannot be changed."
        raise CommandRejected(RejectionCode.INVALID_STATE, reason)
    check_format(tokens.state, BUSINESS_ID_FORMAT, tokens.host.find_common_format(), "Late business ids")
    return True


def assign(tokens: Tokens, instance: ElementInstance, business_id: str) -> None:
    """Follow `check_assignment`. Of the called instances, only those that start later inherit the id."""
    if instance.key not in tokens.state.instances:
        return
    require_format(tokens, BUSINESS_ID_FORMAT, BUSINESS_ID_FORMAT)
    for called in list(instance.walk()):
        if called.is_process_instance and called is not instance and not called.business_id:
            tokens.emit(BusinessIdAssigned(called.key, ""))
    tokens.emit(BusinessIdAssigned(instance.key, business_id))
