"""Check that each region is reachable with the current credentials, or test it with a temporary cluster."""

from __future__ import annotations

import signal
import time
from typing import Any, Protocol, runtime_checkable

from django.core.management.base import BaseCommand, CommandError, CommandParser

from common.errors import Conflict, ControlPlaneError
from provisioning import selectors
from provisioning.backends.base import ClusterBackend
from provisioning.backends.kubernetes.chart_errors import ChartRefused
from provisioning.domain.operator_notes import with_plain_notes
from provisioning.domain.self_tests import CheckResult, Outcome, judge
from provisioning.models import Region, Size
from provisioning.reconciler import periodic
from provisioning.services.self_tests import runs

# Helm runs once, and a dozen requests follow.
_TIMEOUT_SECONDS = 30.0
# A self-test that has printed nothing for this long says what it is waiting for.
_PROGRESS_SECONDS = 20.0
_VERDICTS = {Outcome.PASSED: "passed", Outcome.WARNING: "passed with warnings", Outcome.FAILED: "not passed"}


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
    _printed_at = 0.0

    def add_arguments(self, parser: CommandParser) -> None:
        """Accept region slugs. The default is all regions."""
        parser.add_argument("regions", nargs="*", metavar="SLUG", help="check only these regions")
        parser.add_argument(
            "--self-test", action="store_true", help="start a temporary cluster, and check all that teams will need"
        )
        parser.add_argument("--size", metavar="SLUG", help="the temporary cluster's size (default: the smallest)")
        parser.add_argument(
            "--timeout",
            type=int,
            metavar="SECONDS",
            help=f"how long each step of the self-test may take (default: {runs.STEP_SECONDS})",
        )

    def handle(self, *args: Any, regions: list[str], **options: Any) -> None:
        """Check or test the selected regions."""
        known = {region.slug: region for region in selectors.regions()}
        for slug in regions:
            if slug not in known:
                raise CommandError(f"Unknown region “{slug}”. Available: {', '.join(known)}.")
        selected = [region for slug, region in known.items() if not regions or slug in regions]
        if options["self_test"]:
            self._test_all(selected, self._read_options(options["size"], options["timeout"]))
        elif options["size"] is not None or options["timeout"] is not None:
            raise CommandError("--size and --timeout need --self-test.")
        else:
            self._check_all(selected)

    def _check_all(self, selected: list[Region]) -> None:
        """Print one status line per region, with details on stderr. Changes nothing."""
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

    def _read_options(self, size: str | None, timeout: int | None) -> runs.RunOptions:
        sizes = Size.objects.in_bulk()
        if size is not None and size not in sizes:
            raise CommandError(f"Unknown size “{size}”. Available: {', '.join(sorted(sizes))}.")
        if timeout is not None and timeout < 1:
            raise CommandError("--timeout must be at least 1.")
        return runs.RunOptions(sizes.get(size), timeout or runs.STEP_SECONDS, self._print_result, self._print_wait)

    def _test_all(self, selected: list[Region], options: runs.RunOptions) -> None:
        if not selected:
            raise CommandError("There is no region to test.")
        # SIGTERM then cleans up as Ctrl-C does.
        previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
        try:
            outcomes = [self._test(region, options) for region in selected]
        except KeyboardInterrupt:
            raise CommandError("The test was interrupted. The clock process deletes anything that is left.") from None
        finally:
            signal.signal(signal.SIGTERM, previous)
        if failures := outcomes.count(Outcome.FAILED):
            raise CommandError(f"{failures} of {len(selected)} regions have not passed.")

    def _test(self, region: Region, options: runs.RunOptions) -> Outcome:
        self._print(f"{region.slug}: testing")
        try:
            outcome = judge(runs.run_now(region, options).checks)
        except Conflict as error:
            self._print(f"{region.slug}: {error.message}")
            return Outcome.FAILED
        self._print(f"{region.slug}: {_VERDICTS[outcome]}")
        return outcome

    def _print_result(self, result: CheckResult) -> None:
        columns = f"  {result.title:<17}{result.outcome_label:<16}"
        self._print(columns + result.message)
        if result.advice:
            self._print(" " * len(columns) + result.advice)

    def _print_wait(self, reason: str) -> None:
        if time.monotonic() - self._printed_at >= _PROGRESS_SECONDS:
            self.stderr.write(f"  Waiting: {with_plain_notes(reason)}")
            self._printed_at = time.monotonic()

    def _print(self, line: str) -> None:
        self.stdout.write(line)
        self.stdout.flush()
        self._printed_at = time.monotonic()
