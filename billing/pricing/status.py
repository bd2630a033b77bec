"""An organization's account status, and the only sentences that describe it.

Mails, banners, notifications, refusals and the REST API all take their words from here.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum


class AccountState(StrEnum):
    """Where an organization stands. If several states apply, it has the last of them."""

    GOOD_STANDING = "good_standing"
    OVERDUE = "overdue"
    RESTRICTED = "restricted"
    SUSPENDED = "suspended"
    CLUSTERS_DELETED = "clusters_deleted"
    SUSPENDED_BY_OPERATOR = "suspended_by_operator"
    CLOSING = "closing"
    CLOSED = "closed"


class Debt(StrEnum):
    """What an organization has to settle."""

    OVERDUE_INVOICE = "overdue_invoice"
    BILLING_DETAILS = "billing_details"
    UNCOVERED_USE = "uncovered_use"
    WRITTEN_OFF = "written_off"
    OTHER_ORGANIZATION = "other_organization"


class StepKind(StrEnum):
    """What can happen to an organization."""

    RESTRICTION = "restriction"
    SUSPENSION = "suspension"
    DELETION_NOTICE = "deletion_notice"
    DELETION = "deletion"
    CLOSURE_NOTICE = "closure_notice"
    CLOSURE = "closure"
    REINSTATEMENT = "reinstatement"


_DEBTS = {
    Debt.OVERDUE_INVOICE: "An invoice is overdue.",
    Debt.BILLING_DETAILS: "An invoice waits for billing details.",
    Debt.UNCOVERED_USE: "The use exceeds what the plan includes.",
    Debt.WRITTEN_OFF: "The invoices were written off without a payment.",
    Debt.OTHER_ORGANIZATION: "Another organization of the same owner has an unpaid invoice.",
}
_REMEDIES = {
    Debt.OVERDUE_INVOICE: "Paying the overdue invoices",
    Debt.BILLING_DETAILS: "Completing the billing details",
    Debt.UNCOVERED_USE: "Adding the card or getting the approval that its plan requires",
    Debt.OTHER_ORGANIZATION: "Paying that invoice",
}
# A budget or a lack of use may have stopped a cluster, so none of these says that the clusters run.
_EFFECTS = {
    AccountState.GOOD_STANDING: "is not restricted.",
    AccountState.OVERDUE: "is not restricted yet, and no cluster is stopped for that.",
    AccountState.RESTRICTED: "cannot {barred}, but no cluster is stopped for that.",
    AccountState.SUSPENDED: "is suspended, so its clusters and credentials do not work.",
    AccountState.CLUSTERS_DELETED: "is suspended, and its clusters were deleted. Their backups are kept.",
    AccountState.SUSPENDED_BY_OPERATOR: (
        "is suspended by an operator, so its clusters and credentials do not work. Its data is kept while that lasts."
    ),
    AccountState.CLOSING: "is being closed, so its clusters and credentials do not work.",
    AccountState.CLOSED: "is closed. The deletion of its data has begun, and cannot be undone.",
}
_STEPS = {
    StepKind.RESTRICTION: "a restriction, {when}: the organization then cannot {barred}.",
    StepKind.SUSPENSION: "a suspension, {when}: the clusters stop and keep their data, and credentials stop working.",
    StepKind.DELETION_NOTICE: "a last notice that the clusters will be deleted, {when}.",
    StepKind.DELETION: "the deletion of the clusters, {when}.",
    StepKind.CLOSURE_NOTICE: "a last notice that the organization will be closed, {when}.",
    StepKind.CLOSURE: "the closure, {when}: all data and backups are then deleted permanently.",
    StepKind.REINSTATEMENT: "the end of the suspension for debt, within a minute.",
}
_TITLES: dict[str, str] = {
    AccountState.SUSPENDED: "The organization is suspended",
    AccountState.CLUSTERS_DELETED: "The organization’s clusters were deleted",
    AccountState.SUSPENDED_BY_OPERATOR: "The organization is suspended",
    AccountState.CLOSING: "The organization is being closed",
    AccountState.CLOSED: "The organization is closed",
    Debt.OVERDUE_INVOICE: "An invoice is overdue",
    Debt.BILLING_DETAILS: "An invoice waits for billing details",
}


@dataclass(frozen=True, slots=True)
class Step:
    """What happens unless somebody acts. It never happens before `at`, which is None while no time runs."""

    kind: StepKind
    at: datetime | None = None


@dataclass(frozen=True, slots=True)
class AccountStatus:
    """What every member may know about an organization's standing.

    Attributes:
        steps: the next step of its debt and that of a requested closure, the earlier one first.
        bars_all_costs: the service rules are on, so a restriction refuses whatever raises its costs.
        has_indebted_owner: beside its own `debt`, that of its owner's other organization restricts it.
        operator_reason: why an operator has suspended it.
    """

    state: AccountState = AccountState.GOOD_STANDING
    debt: Debt | None = None
    steps: tuple[Step, ...] = ()
    bars_all_costs: bool = False
    has_indebted_owner: bool = False
    operator_reason: str = ""
    support_email: str = ""

    @property
    def is_good(self) -> bool:
        """Whether there is nothing to tell."""
        return self.state is AccountState.GOOD_STANDING

    @property
    def next_step(self) -> Step | None:
        """The step that comes first."""
        return self.steps[0] if self.steps else None

    @property
    def mark(self) -> str:
        """Whether the organization is only warned, or something is already stopped."""
        return "waits" if self.state is AccountState.OVERDUE else "stops"

    @property
    def title(self) -> str:
        """The heading of a status that is not good."""
        return _TITLES.get(self.state) or _TITLES.get(self.debt or "", "The organization cannot raise its costs")

    @property
    def support(self) -> str:
        """Whom to write to."""
        return name_support(self.support_email)

    @property
    def message(self) -> str:
        """The whole status as plain text, with its dates in UTC."""
        return self.describe(*(_format_time(step.at) for step in self.steps if step.at))

    def describe(self, *dates: str) -> str:
        """Return the whole status, with these texts for the dates of the steps that have one."""
        barred = "create clusters or raise its costs" if self.bars_all_costs else "create clusters"
        effect = _EFFECTS[self.state].format(barred=barred)
        sentences = [
            _DEBTS[self.debt] if self.debt else "",
            _DEBTS[Debt.OTHER_ORGANIZATION] if self.has_indebted_owner else "",
            f"This organization {effect}",
        ]
        unused_dates = iter(dates)
        for step, start in zip(self.steps, ("The next step is", "Also planned is"), strict=False):
            when = f"not before {next(unused_dates)}" if step.at else "on a date that a mail will name"
            sentences.append(f"{start} {_STEPS[step.kind].format(when=when, barred=barred)}")
        sentences.append(self._describe_remedy())
        return " ".join(filter(None, sentences))

    def _describe_remedy(self) -> str:
        if self.debt is None:
            return ""
        if self.state is AccountState.CLOSED:
            return "Paying does not bring the data back."
        if self.debt is Debt.WRITTEN_OFF:
            return f"To settle that, write to {self.support}."
        remedy = _REMEDIES[self.debt]
        if self.state is AccountState.OVERDUE:
            return f"{remedy} prevents that."
        if self.state in (AccountState.SUSPENDED_BY_OPERATOR, AccountState.CLOSING):
            return f"{remedy} ends only what follows from the debt."
        if self.state is AccountState.CLUSTERS_DELETED:
            return f"{remedy} lifts the suspension within a minute. New clusters can then be created from the backups."
        if self.has_indebted_owner:
            return f"{remedy} ends only what follows from this organization’s own debt."
        measure = "suspension" if self.state is AccountState.SUSPENDED else "restriction"
        return f"{remedy} lifts the {measure} within a minute."


def name_support(support_email: str) -> str:
    """Return whom a customer can ask: the address of support if there is one."""
    return support_email or "an operator"


def _format_time(moment: datetime) -> str:
    moment = moment.astimezone(UTC)
    return f"{moment.day} {moment:%B %Y at %H:%M} UTC"
