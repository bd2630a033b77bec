"""Run a self-test as an operator does."""

from contextlib import suppress

from django.core.management import CommandError, call_command

from provisioning.models import SelfTest


def run_self_test(slug, *options):
    """Return the ended test. The command must fail exactly if the test has failed."""
    has_succeeded = False
    with suppress(CommandError):
        call_command("check_regions", slug, "--self-test", *options)
        has_succeeded = True
    test = SelfTest.objects.latest("created_at")
    assert has_succeeded == (test.state in ("passed", "warning"))
    return test


def checks_with(test, outcome):
    return [result.check for result in test.checks if result.outcome == outcome]
