"""Ends a running download when its caller loses the right to it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from time import monotonic

from django.db import transaction

from common.errors import ControlPlaneError
from tenants.actor import Actor

CHECK_SECONDS = 5


def stream_while_permitted[Part](
    *, actor: Actor, parts: Iterable[Part], authorize: Callable[[Actor], object]
) -> Iterator[Part]:
    """Pass a download's parts on, and abort its response once the caller could no longer start it.

    `authorize` gets the actor with its present rights, in a transaction with its scope, and raises to refuse it.
    """
    checked_at = monotonic()
    for part in parts:
        if actor.reload and monotonic() - checked_at >= CHECK_SECONDS:
            try:
                with transaction.atomic():
                    authorize(actor.reload())
            except ControlPlaneError as error:
                # A response that ended normally would pass for a complete file.
                raise ConnectionAbortedError(f"the caller of a download has lost access: {error.code}") from None
            checked_at = monotonic()
        yield part
