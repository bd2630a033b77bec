"""Check that each region is reachable with the current credentials, and can start engines."""

from __future__ import annotations

from typing import Any, Protocol, runtime_checkable

from django.core.management.base import BaseCommand, CommandError, CommandParser

from common.errors import ControlPlaneError
from provisioning import selectors
from provisioning.backends.base import ClusterBackend
from provisioning.backends.kubernetes.chart_errors import ChartRefused
from provisioning.reconciler import periodic

# Helm runs once, and a dozen requests follow.
_TIMEOUT_SECONDS = 30.0


@runtime_checkable
class _Configurable(Protocol):
    """A backend with per-region configuration."""

    def check_configuration(self) -> list[str]: ...


def _check(backend: ClusterBackend) -> list[str]:
    warnings = backend.check_configuration() if isinstance(backend, _Configurable) else []
    backend.read_region_record()
    return warnings


def _describe(result: list[str] | Exception) -> list[str]:
    if isinstance(result, ChartRefused):
        return [result.message, *filter(None, result.internal.splitlines())]
    if isinstance(result, Exception):
        return [result.message if isinstance(result, ControlPlaneError) else repr(result)]
    return ["reachable", *(f"warning: {warning}" for warning in result)]


class Command(BaseCommand):
    """For operators, for example after they install a new kubeconfig."""

    help = "Check every region's values and current credentials; exit 1 when one cannot be used."

    def add_arguments(self, parser: CommandParser) -> None:
        """Accept region slugs. The default is all regions."""
        parser.add_argument("regions", nargs="*", metavar="SLUG", help="check only these regions")

    def handle(self, *args: Any, regions: list[str], **options: Any) -> None:
        """Print one status line per region, with details on stderr. Changes nothing."""
        known = {region.slug: region for region in selectors.regions()}
        for slug in regions:
            if slug not in known:
                raise CommandError(f"Unknown region “{slug}”. Available: {', '.join(known)}.")
        selected = [region for slug, region in known.items() if not regions or slug in regions]
        results = periodic.call_regions(selected, _check, _TIMEOUT_SECONDS)
        failures = 0
        for region, result in results:
            failures += isinstance(result, Exception)
            summary, *details = _describe(result)
            self.stdout.write(f"{region.slug}: {summary}")
            for line in details:
                self.stderr.write(f"  {line}")
        if failures:
            raise CommandError(f"{failures} of {len(selected)} regions cannot be used.")
