"""Keeps a job's result from overtaking a timer or event that waits for its turn (ADR 54)."""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.events import JobFailed
from flowplane_engine.core.rejections import CommandRejected, CommandTooEarly, RejectionCode
from flowplane_engine.core.tables.instances import Timer
from flowplane_engine.core.waits.rivals import interrupts, is_disruptive, takes_every_message
from flowplane_engine.languages.variable_json import NO_VARIABLES

if TYPE_CHECKING:
    from flowplane_engine.core.flow.tokens import Tokens
    from flowplane_engine.core.tables.instances import Job
    from flowplane_engine.core.waits.rivals import Rival
    from flowplane_engine.core.waits.turns import Turns

# The job outlasts this only if a person removes its deadline, or the outage is longer.
_MISSED_BACK_OFF_MS: Final = 86_400_000


class LateResults:
    """Rejects, holds or admits what a worker reports while `Ends.may_be_behind`."""

    def __init__(self, tokens: Tokens, turns: Turns) -> None:
        self._tokens = tokens
        self._state = tokens.state
        self._turns = turns

    def check_completion(self, job: Job, variables: bytes, *, can_hold: bool) -> bool:
        """Return whether a result's variables must be held, because they could decide what an earlier event does.

        Raises:
            CommandRejected: the job has missed a deadline, or such variables cannot be held.
        """
        # The variables of earlier messages must not replace those of the result either.
        deciding = [rival for rival in self._list_earlier(job) if is_disruptive(rival) or takes_every_message(rival)]
        if not deciding or variables == NO_VARIABLES:
            return False
        if can_hold and self._turns.steps.has_room(variables):
            return True
        self._refuse_if_delayed(job, deciding)
        return False

    def check_error(self, job: Job) -> None:
        """Raise `CommandRejected` if a BPMN error would overtake an earlier event."""
        self._refuse_if_delayed(job, self._list_earlier(job))

    def _list_earlier(self, job: Job) -> list[Rival]:
        """Whichever event wins the race of an interrupting timer, the job ends. So the answer need not wait."""
        earlier = self._turns.ends.list_earlier(job.owner)
        if any(isinstance(rival, Timer) and interrupts(rival, job.owner) for rival in earlier):
            reason = f"Job {job.key} has missed a deadline, which ends it."
            if job.key not in self._state.user_tasks and (job.is_active or job.worker) and job.retries > 0:
                # Workers would otherwise repeat it throughout the outage.
                self._tokens.emit(JobFailed(job.key, job.retries, self._state.now + _MISSED_BACK_OFF_MS, reason))
            raise CommandRejected(RejectionCode.NOT_FOUND, reason)
        return earlier

    def _refuse_if_delayed(self, job: Job, rivals: list[Rival]) -> None:
        if any(map(self._turns.ends.may_have_backlog, rivals)):
            raise CommandTooEarly(f"Job {job.key} must follow earlier messages, which its instance has yet to handle.")
        silences = (peer.silent_since for peer in self._turns.progress.peers.values())
        has_outage = any(map(self._tokens.moments.is_late, filter(None, silences)))
        if has_outage and any(rival.key in self._state.holds for rival in rivals):
            reason = f"Job {job.key} must follow an earlier timer or event, which waits for another partition."
            raise CommandRejected(RejectionCode.NO_ROOM, f"{reason} Nothing was changed. Try again later.")
