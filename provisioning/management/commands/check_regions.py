"""Say of each region whether it can be reached with the credentials that we have, and can start engines."""

from __future__ import annotations

from typing import Any, Protocol, runtime_checkable

from django.core.management.base import BaseCommand, CommandError, CommandParser

from common.errors import ControlPlaneError
from provisioning import selectors, sweeper
from provisioning.backends.base import ClusterBackend
from provisioning.backends.kubernetes.refusals import ChartRefused

# Helm runs once, and a dozen requests follow.
_PATIENCE_SECONDS = 30.0


@runtime_checkable
class _Configurable(Protocol):
    """A backend with values of its own for each region."""

    def check_configuration(self) -> list[str]: ...


def _check(backend: ClusterBackend) -> list[str]:
    warnings = backend.check_configuration() if isinstance(backend, _Configurable) else []
    backend.read_register()
    return warnings


def _describe(answer: list[str] | Exception) -> list[str]:
    if isinstance(answer, ChartRefused):
        return [answer.message, *filter(None, answer.internal.splitlines())]
    if isinstance(answer, Exception):
        return [answer.message if isinstance(answer, ControlPlaneError) else repr(answer)]
    return ["answers", *(f"warning: {warning}" for warning in answer)]


class Command(BaseCommand):
    """For operators with a shell, and for whoever lays a new kubeconfig."""

    help = "Check every region's values and current credentials; exit 1 when one cannot be used."

    def add_arguments(self, parser: CommandParser) -> None:
        """Some regions, or all."""
        parser.add_argument("regions", nargs="*", metavar="SLUG", help="only these")

    def handle(self, *args: Any, regions: list[str], **options: Any) -> None:
        """One line for each: that it answers, or why it cannot be used. Details go to stderr. Changes nothing."""
        known = {region.slug: region for region in selectors.regions()}
        for slug in regions:
            if slug not in known:
                raise CommandError(f"There is no region “{slug}”. There are: {', '.join(known)}.")
        asked = [region for slug, region in known.items() if not regions or slug in regions]
        answers = sweeper.ask_all(asked, _check, _PATIENCE_SECONDS)
        refused = 0
        for region, answer in answers:
            refused += isinstance(answer, Exception)
            said, *details = _describe(answer)
            self.stdout.write(f"{region.slug}: {said}")
            for line in details:
                self.stderr.write(f"  {line}")
        if refused:
            raise CommandError(f"{refused} of {len(asked)} regions cannot be used.")
