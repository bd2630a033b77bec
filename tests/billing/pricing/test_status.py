"""The sentences of an account status."""

from datetime import UTC, datetime
from itertools import product

from billing.pricing.status import AccountState, AccountStatus, Debt, Step, StepKind

AT = datetime(2041, 3, 5, 9, 30, tzinfo=UTC)
RUNNING = {AccountState.GOOD_STANDING, AccountState.OVERDUE, AccountState.RESTRICTED}


def test_every_status_names_its_date_and_says_truly_whether_clusters_run():
    for state, debt, kind in product(AccountState, [None, *Debt], set(StepKind) - {StepKind.REINSTATEMENT}):
        message = AccountStatus(state, debt, (Step(kind, AT),)).message
        assert "not before 5 March 2041 at 09:30 UTC" in message
        assert ("keep running" in message) == (state in RUNNING)


def test_a_step_without_a_date_does_not_take_that_of_another():
    steps = Step(StepKind.CLOSURE, AT), Step(StepKind.SUSPENSION)
    message = AccountStatus(AccountState.CLOSING, Debt.OVERDUE_INVOICE, steps).message
    assert "The next step is the closure, not before 5 March 2041" in message
    assert "Also planned is a suspension, on a date that a mail will name" in message
