"""The sentences of an account status."""

from datetime import UTC, datetime
from itertools import product

from billing.pricing.status import AccountState, AccountStatus, Debt, Step, StepKind

AT = datetime(2041, 3, 5, 9, 30, tzinfo=UTC)
WARNED = {AccountState.OVERDUE, AccountState.RESTRICTED}


def test_every_status_names_its_date_and_says_only_what_it_does_to_the_clusters():
    for state, debt, kind in product(AccountState, [None, *Debt], set(StepKind) - {StepKind.REINSTATEMENT}):
        message = AccountStatus(state, debt, (Step(kind, AT),)).message
        assert "not before 5 March 2041 at 09:30 UTC" in message
        assert "keep running" not in message, "a budget may have stopped one"
        assert ("no cluster is stopped" in message) == (state in WARNED)


def test_a_step_without_a_date_does_not_take_that_of_another():
    steps = Step(StepKind.CLOSURE, AT), Step(StepKind.SUSPENSION)
    message = AccountStatus(AccountState.CLOSING, Debt.OVERDUE_INVOICE, steps).message
    assert "The next step is the closure, not before 5 March 2041" in message
    assert "Also planned is a suspension, on a date that a mail will name" in message


def test_paying_promises_neither_deleted_clusters_nor_the_end_of_another_organizations_debt():
    deleted = AccountStatus(AccountState.CLUSTERS_DELETED, Debt.OVERDUE_INVOICE).message
    assert "created from the backups" in deleted

    steps = (Step(StepKind.RESTRICTION, AT),)
    both = AccountStatus(AccountState.RESTRICTED, Debt.OVERDUE_INVOICE, steps, has_indebted_owner=True).message
    assert both.startswith("An invoice is overdue. Another organization of the same owner has an unpaid invoice.")
    assert "5 March 2041" in both
    assert "lifts the restriction" not in deleted + both
