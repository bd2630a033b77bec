"""Works through the repairs, a few instances at a time. They are stored, so a restart continues them."""

from __future__ import annotations

import asyncio
import math
import time
import uuid
from contextlib import closing, suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Final

import msgspec

from flowplane_engine.core.records.freeze import FROZEN_REASON
from flowplane_engine.core.state.formats import OUTAGES_FORMAT
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.variable_changes import UNCONFIRMED_CHANGE
from flowplane_engine.support.times import MINUTE, SECOND
from flowplane_engine.view.actions.repairs.actions import (
    Cancel,
    Delete,
    Modify,
    Move,
    MoveTimer,
    NothingToDo,
    RepairFailed,
    Retry,
    SetVariables,
    StoredAction,
    TimingAction,
    VariableAction,
)
from flowplane_engine.view.actions.repairs.call_trees import describe_left_out
from flowplane_engine.view.actions.repairs.shares import (
    ITEM_COUNT,
    SHARE_TABLE,
    STOPPED,
    RepairOrigin,
    RepairShare,
    has_items,
)
from flowplane_engine.view.actions.repairs.variable_previews import guard_unshown_change
from flowplane_engine.view.history.retention import TROUBLED_MS
from flowplane_engine.view.history.tables.database import count_rebuilds, transaction
from flowplane_engine.view.queries.interventions import (
    INTERVENTION_TABLES,
    delete_orphans,
    record_repair,
    record_repaired,
)

if TYPE_CHECKING:
    import sqlite3
    from collections.abc import Callable, Iterable, Mapping

    from flowplane_engine.protocol.messages import Command
    from flowplane_engine.view.history.follower import Follower
    from flowplane_engine.view.node_client.client import NodeClient, Reply

# The log does not have these, so a rebuild keeps them. An item is pending, suspended, sent, waiting, succeeded,
# failed or skipped. The engine has taken the command of a waiting one, which may wait for any time.
_TABLES: Final = """
CREATE TABLE IF NOT EXISTS repairs (id INTEGER PRIMARY KEY AUTOINCREMENT, type TEXT, action BLOB, requested_by TEXT,
    created_at INT, stopped_at INT, rebuilds INT);
CREATE TABLE IF NOT EXISTS repair_items (repair INT, instance INT, state TEXT, changed_at INT, last_key INT,
    message TEXT, PRIMARY KEY (repair, instance));
CREATE INDEX IF NOT EXISTS repair_items_by_state ON repair_items (state, repair);
"""
_OF_TYPES: Final = """
SELECT repair, instance, changed_at, last_key FROM repair_items
WHERE state = ? AND repair IN (SELECT id FROM repairs WHERE type {} ('delete', 'delete_evaluation'))
ORDER BY repair DESC, rowid DESC LIMIT ?"""
_ITEMS: Final = _OF_TYPES.format("NOT IN")
_DELETIONS: Final = _OF_TYPES.format("IN")
_LAST_KEY: Final = """
SELECT max(key)
FROM (SELECT key FROM elements WHERE instance = ?1 UNION ALL SELECT key FROM incidents WHERE instance = ?1)"""
_IS_RUNNING: Final = has_items("unfinished")
_OUTDATED: Final = f"SELECT id FROM repairs WHERE rebuilds NOT IN (?1, ~?1) AND {_IS_RUNNING}"
# Every view and every backup has them all. The first cell counts the items of all cells, so that no other cell refuses
# a share, or forgets one by itself.
MAX_REPAIRS: Final = 2000
MAX_ITEMS: Final = 1_000_000
_ENDED: Final = f"SELECT id, {ITEM_COUNT} FROM repairs WHERE NOT {_IS_RUNNING} ORDER BY id"
_USED: Final = """
SELECT count(*), (SELECT count(*) FROM repair_items)
    + (SELECT coalesce(sum(unfinished + succeeded + failed + skipped), 0) FROM repair_shares)
FROM repairs"""
_DELETED_AT_ONCE: Final = 200
_AT_ONCE: Final = 20
# With the above, at most 200 instances a second, which leaves the engine to its clients.
_PAUSE_SECONDS: Final = 0.1
_CANCELLATIONS: Final = f"""
SELECT repair, instance FROM repair_items
WHERE state = 'pending' AND repair IN (SELECT id FROM repairs WHERE type = 'cancel')
ORDER BY repair DESC, rowid DESC LIMIT {_AT_ONCE}"""
# A view that is still called current may lack the instances of the last seconds.
_MAX_LAG_MS: Final = SECOND
_MAX_CHECKED: Final = 2000
# A worker that fails again does so soon.
_RETRY_SETTLES_MS: Final = 2 * SECOND
_PATIENCE_MS: Final = 10 * SECOND
_WAITING_SECONDS: Final = 1.0
_WAITING: Final = f"""
SELECT repair, rowid, instance, last_key FROM repair_items WHERE state = 'waiting' AND (repair, rowid) > (?, ?)
ORDER BY repair, rowid LIMIT {_MAX_CHECKED}"""
_HAS_NEW_LISTENER: Final = """
SELECT 1 FROM jobs WHERE key > ?2 AND listener_event IN ('CANCEL', 'CANCELING') AND instance IN (
    SELECT key FROM instances WHERE key = ?1 OR root = (SELECT coalesce(root, key) FROM instances WHERE key = ?1))"""
_AWAITS_LISTENERS: Final = "The cancelled elements still wait for their listeners."
_AWAITS_TURN: Final = "The engine has stored the variables, and writes them after the instance's earlier events."


class RepairRunner:
    """Sends each instance's commands. If their outcome is not known, the view decides whether to repeat them."""

    def __init__(
        self,
        database: sqlite3.Connection,
        follower: Follower,
        node: NodeClient,
        delete: Callable[[list[int]], bool],
    ) -> None:
        """`delete` returns false while deletions have to wait."""
        database.executescript(_TABLES + SHARE_TABLE + INTERVENTION_TABLES)
        self._database = database
        self._follower = follower
        self._last_sent_at = math.inf
        self._node = node
        self._delete = delete
        self.is_sending = False
        self._has_work = asyncio.Event()
        # For the sent items that the engine has answered: whether it has taken their commands.
        self._answers: dict[tuple[int, int], bool] = {}
        self._last_waiting = 0, 0
        self._waiting_due_at = 0.0

    def free_capacity(self, instance_count: int) -> bool:
        """Delete the oldest repairs that have ended until a new one fits. Return whether it does."""
        database = self._database
        deleted = []
        repairs, items = database.execute(_USED).fetchone()
        with closing(database.execute(_ENDED)) as ended:
            while repairs >= MAX_REPAIRS or items + instance_count > MAX_ITEMS:
                if (oldest := ended.fetchone()) is None:
                    return False
                deleted.append(oldest[0])
                repairs = repairs - 1
                items = items - oldest[1]
        self.delete(deleted)
        return True

    def delete(self, repairs: Iterable[int]) -> None:
        """Forget these repairs."""
        with transaction(self._database):
            for repair in repairs:
                self._database.execute("DELETE FROM repair_items WHERE repair = ?", (repair,))
                self._database.execute("DELETE FROM repair_shares WHERE repair = ?", (repair,))
                self._database.execute("DELETE FROM repairs WHERE id = ?", (repair,))

    def add(
        self, own: RepairShare, others: Mapping[int, RepairShare], origin: RepairOrigin, given_id: int | None = None
    ) -> int:
        """Store a repair with the shares of other cells, and return its id."""
        database = self._database
        action = own.action
        if isinstance(action, VariableAction):
            can_note = action.expressions and self._follower.progress.common_format >= OUTAGES_FORMAT
            action = msgspec.structs.replace(action, change_id=uuid.uuid4().hex if can_note else "")
        elif isinstance(action, MoveTimer):
            change_id = f"move {action.move_id}" if action.move_id else uuid.uuid4().hex
            action = msgspec.structs.replace(action, change_id=change_id)
        kind = action.__struct_config__.tag
        now = origin.created_at
        with transaction(database):
            rebuilds = count_rebuilds(database)
            # Releases before 1.7.0 cannot read this action. The complement makes them stop the repair as outdated.
            if isinstance(action, Modify | Delete) or (isinstance(action, Retry) and action.incidents is not None):
                rebuilds = ~rebuilds
            values = given_id, kind, msgspec.json.encode(action), origin.requested_by, now, rebuilds
            repair = database.execute("INSERT INTO repairs VALUES (?, ?, ?, ?, ?, NULL, ?)", values).lastrowid
            assert repair is not None
            # They are taken from the end.
            items = ((repair, instance, now) for instance in reversed(own.instances))
            database.executemany("INSERT OR IGNORE INTO repair_items VALUES (?, ?, 'pending', ?, 0, NULL)", items)
            database.executemany(
                "INSERT INTO repair_shares (repair, cell, work, wanted, unfinished) VALUES (?, ?, ?, 'running', ?)",
                ((repair, cell, msgspec.json.encode(share), len(share.instances)) for cell, share in others.items()),
            )
            record_repair(database, repair, origin.actor_id, now)
        self._has_work.set()
        return repair

    def stop(self, repair: int) -> None:
        """Skip the instances that a repair has not begun with, and wait for no listeners."""
        with transaction(self._database):
            query = "SELECT 1 FROM repair_items WHERE state IN ('sent', 'waiting') AND repair = ?"
            has_open_items = self._database.execute(query, (repair,)).fetchone()
            query = "UPDATE repair_items SET state = 'succeeded' WHERE state = 'waiting' AND repair = ?"
            self._database.execute(query, (repair,))
            self._want(repair, "stopped")
            skip = """UPDATE repair_items SET state = 'skipped', message = ?
                WHERE state IN ('pending', 'suspended') AND repair = ?"""
            if self._database.execute(skip, (STOPPED, repair)).rowcount or has_open_items:
                values = self._follower.progress.now, repair
                self._database.execute("UPDATE repairs SET stopped_at = ? WHERE id = ? AND stopped_at IS NULL", values)

    def suspend(self, repair: int, *, is_suspended: bool = True) -> None:
        """Keep the instances that a repair has not begun with waiting, or go on with them."""
        if is_suspended:
            states = ("suspended", "pending")
        else:
            states = ("pending", "suspended")
        self._want(repair, "suspended" if is_suspended else "running")
        self._database.execute("UPDATE repair_items SET state = ? WHERE state = ? AND repair = ?", (*states, repair))
        self._has_work.set()

    def _want(self, repair: int, state: str) -> None:
        query = """UPDATE repair_shares SET wanted = ?1, revision = revision + 1
            WHERE repair = ?2 AND wanted NOT IN (?1, 'stopped')"""
        self._database.execute(query, (state, repair))

    def delete_old(self, now: int) -> None:
        """Delete the repairs that are older than the instances that they were for."""
        old = self._database.execute("SELECT id FROM repairs WHERE created_at < ?", (now - TROUBLED_MS,))
        self.delete([repair for (repair,) in old])
        with transaction(self._database):
            # An action may hold megabytes of variables, which every backup would keep.
            self._database.execute(f"UPDATE repairs SET action = NULL WHERE action NOT NULL AND NOT {_IS_RUNNING}")
            if self._follower.state == "current":
                delete_orphans(self._database, self._follower.as_of, self._follower.progress.cells)

    def delete_unconfirmed(self) -> None:
        """Delete the instances of a repair that was replicated only in part, and so never acknowledged."""
        for table in ("repair_items", "repair_shares"):
            self._database.execute(f"DELETE FROM {table} WHERE repair NOT IN (SELECT id FROM repairs)")

    async def run(self) -> None:
        """Run until this is cancelled. The newest repair goes first, so that a single one need not wait for many."""
        while True:
            self.is_sending = False
            self._has_work.clear()
            self.stop_outdated()
            sent = self._database.execute(_ITEMS, ("sent", _MAX_CHECKED)).fetchall()
            pending = self._database.execute(_ITEMS, ("pending", _AT_ONCE)).fetchall()
            has_waiting = self._check_waiting()
            if not self._delete_some() and not sent and not pending:
                with suppress(TimeoutError):
                    async with asyncio.timeout(_WAITING_SECONDS if has_waiting else None):
                        await self._has_work.wait()
                continue
            follower = self._follower
            self.is_sending = True
            lags = follower.state != "current" or follower.progress.now - follower.as_of > _MAX_LAG_MS
            if lags and (items := self._database.execute(_CANCELLATIONS).fetchall()):
                await asyncio.gather(*(self._cancel_unseen(*item) for item in items))
            # A plan needs the present, and a view that is rebuilt knows no instance yet.
            elif follower.state == "current":
                repairs = {item[0] for item in (*sent, *pending)}
                if len(actions := self._read_actions(repairs)) < len(repairs):
                    continue
                with transaction(self._database):
                    for repair, *item in sent:
                        self._check(actions[repair], repair, *item)
                    plans = [(repair, key, self._plan(actions[repair], repair, key)) for repair, key, *_ in pending]
                await asyncio.gather(*(self._carry_out(actions[plan[0]], *plan) for plan in plans))
            self.is_sending = False
            await asyncio.sleep(_PAUSE_SECONDS)

    def _check_waiting(self) -> bool:
        """Check the next portion of the waiting items if that is due, and return whether there are any."""
        database = self._database
        if self._follower.state == "current" and time.monotonic() >= self._waiting_due_at:
            self._waiting_due_at = time.monotonic() + _WAITING_SECONDS
            items = database.execute(_WAITING, self._last_waiting).fetchall()
            self._last_waiting = items[-1][:2] if len(items) == _MAX_CHECKED else (0, 0)
            actions = self._read_actions({item[0] for item in items})
            with transaction(database):
                for repair, _, instance, last_key in items:
                    if repair in actions:
                        self._check_waiting_item(actions[repair], repair, instance, last_key)
        return bool(database.execute("SELECT 1 FROM repair_items WHERE state = 'waiting'").fetchone())

    def _check_waiting_item(self, action: StoredAction, repair: int, instance: int, last_key: int) -> None:
        problem = action.find_problem(self._database, instance, last_key)
        if not problem:
            self._mark(repair, instance, "succeeded")
        elif isinstance(action, SetVariables):
            self._follow_stored_write(action, repair, instance, problem)

    def _follow_stored_write(self, action: SetVariables, repair: int, instance: int, problem: str) -> None:
        """Decide on a write that the engine has taken, but whose values the history does not show."""
        database = self._database
        (created_at,) = database.execute("SELECT created_at FROM repairs WHERE id = ?", (repair,)).fetchone()
        if action.find_last_write(database, instance) >= created_at:
            self._mark(repair, instance, "failed", f"{problem} Another write may have replaced this one.")
        elif action.has_open_scope(database, instance):
            self._begin_waiting(repair, instance, _AWAITS_TURN)
        else:
            self._mark(repair, instance, "skipped", "An earlier event has ended it before the variables were written.")

    def _delete_some(self) -> bool:
        """Go on with the deletions, and return whether there were any. Repeating one does no harm."""
        items = self._database.execute(_DELETIONS, ("pending", _DELETED_AT_ONCE)).fetchall()
        # A full disk makes them wait too.
        with suppress(OSError):
            if items and self._follower.state == "current" and self._delete([key for _, key, *_ in items]):
                with transaction(self._database):
                    for repair, key, *_ in items:
                        self._mark(repair, key, "succeeded")
        return bool(items)

    async def _cancel_unseen(self, repair: int, instance: int) -> None:
        """Cancel an instance whose present the view does not have. The engine's answers decide."""
        self._mark(repair, instance, "sent")
        now = self._follower.progress.now
        (command,) = Cancel().plan(self._database, instance)
        reply = await self._node.send(command)
        if reply.is_success:
            record_repaired(self._database, repair, instance, [], now)
            # A repeat changes nothing, but tells whether the instance still waits for its listeners.
            if (await self._node.send(command)).status == HTTPStatus.NOT_FOUND:
                self._mark(repair, instance, "succeeded")
            else:
                self._begin_waiting(repair, instance)
            return
        if reply.status == HTTPStatus.NOT_FOUND:
            self._mark(repair, instance, "skipped", reply.detail)
        else:
            self._note_failure(repair, instance, reply, reply.detail)

    def stop_outdated(self) -> None:
        """Stop the repairs from before a rebuild. After a restore, a key may belong to another instance."""
        for (repair,) in self._database.execute(_OUTDATED, (count_rebuilds(self._database),)).fetchall():
            self.stop(repair)
            self._database.execute(
                "UPDATE repair_items SET state = 'failed', message = ? WHERE state = 'sent' AND repair = ?",
                ("The history was rebuilt, so the outcome is not known.", repair),
            )

    def _read_actions(self, repairs: set[int]) -> dict[int, StoredAction]:
        """A repair whose action cannot be read fails, so that the view and the other repairs go on."""
        actions: dict[int, StoredAction] = {}
        for repair in repairs:
            (content,) = self._database.execute("SELECT action FROM repairs WHERE id = ?", (repair,)).fetchone()
            try:
                actions[repair] = msgspec.json.decode(content or b"", type=StoredAction)
            except msgspec.MsgspecError, UnicodeError:
                self._database.execute(
                    "UPDATE repair_items SET state = 'failed', message = ? "
                    "WHERE state IN ('pending', 'sent', 'waiting') AND repair = ?",
                    ("This release cannot read the operation. Check the instance, and start it again.", repair),
                )
        return actions

    def _plan(self, action: StoredAction, repair: int, instance: int) -> list[Command]:
        database = self._database
        try:
            found = database.execute("SELECT state FROM instances WHERE key = ?", (instance,)).fetchone()
            if found != ("active",):
                raise NothingToDo("It has ended." if found else "The history has no such instance.")
            commands = action.plan(database, instance)
        except NothingToDo as reason:
            note = self._describe_left_out(action, repair, instance)
            self._mark(repair, instance, "skipped", f"{reason} {note}".strip())
            return []
        values = *database.execute(_LAST_KEY, (instance,)).fetchone(), repair, instance
        database.execute("UPDATE repair_items SET last_key = ? WHERE repair = ? AND instance = ?", values)
        self._mark(repair, instance, "sent")
        return commands

    def _describe_left_out(self, action: StoredAction, repair: int, instance: int) -> str:
        if not isinstance(action, MoveTimer):
            return ""

        def is_selected(key: int) -> bool:
            query = "SELECT 1 FROM repair_items WHERE repair = ? AND instance = ?"
            return bool(self._database.execute(query, (repair, key)).fetchone())

        return describe_left_out(action.list_left_out(self._database, instance, is_selected))

    async def _carry_out(self, action: StoredAction, repair: int, instance: int, commands: list[Command]) -> None:
        now = self._follower.progress.now
        elements = action.list_elements(self._database, instance)
        if commands and isinstance(action, VariableAction):
            commands = await self._guard(action, repair, instance, commands)
        for command in commands:
            reply = await self._node.send(command)
            if isinstance(action, TimingAction) and reply.status == HTTPStatus.NOT_FOUND:
                self._mark(repair, instance, "skipped", reply.detail)
                return
            if not reply.is_success:
                detail = reply.detail
                if isinstance(action, VariableAction) and action.expressions:
                    if command is not commands[0]:
                        # This also keeps a move from planning the instance again, unless `can_repeat` allows it.
                        detail = f"The variables were changed, so retry without the expressions. {detail}"
                    elif reply.is_outcome_unknown and detail != FROZEN_REASON:
                        detail = UNCONFIRMED_CHANGE
                self._note_failure(repair, instance, reply, detail)
                return
            if command is commands[0]:
                record_repaired(self._database, repair, instance, elements, now)
        if commands and isinstance(action, SetVariables) and action.expressions:
            # Only the engine knows the values, so its answer decides.
            self._mark(repair, instance, "succeeded")
        elif commands:
            self._mark(repair, instance, "sent")
            self._answers[repair, instance] = True

    async def _guard(
        self, action: VariableAction, repair: int, instance: int, commands: list[Command]
    ) -> list[Command]:
        """Return the commands with a version for an instance that the dry run has not shown, or none if it is stale."""
        if (previewed_at := action.find_preview_time(instance)) is None:
            return commands
        try:
            async with asyncio.timeout(_PATIENCE_MS / SECOND):
                change = await guard_unshown_change(self._database, self._node, action, instance, previewed_at)
        except NothingToDo, TimeoutError:
            self._plan_again(repair, instance)
        except Refused as refusal:
            if refusal.status == HTTPStatus.SERVICE_UNAVAILABLE:
                self._plan_again(repair, instance)
            else:
                self._mark(repair, instance, "failed", refusal.detail)
        else:
            return [change, *commands[1:]]
        return []

    def _note_failure(self, repair: int, instance: int, reply: Reply, detail: str) -> None:
        # The engine has done nothing, so the instance is planned again after the move.
        if detail == FROZEN_REASON:
            self._plan_again(repair, instance)
            return
        self._mark(repair, instance, "sent" if reply.is_outcome_unknown else "failed", detail)
        # Unlike an outage, a defect would meet every repeat.
        if reply.status == HTTPStatus.INTERNAL_SERVER_ERROR:
            self._answers[repair, instance] = False

    def _check(self, action: StoredAction, repair: int, instance: int, sent_at: int, last_key: int) -> None:
        age = self._follower.as_of - sent_at
        # A test engine's clock may stand still.
        if age > -MINUTE and (seconds := self._follower.steady_as_of - self._last_sent_at) > 0:
            age = max(age, int(seconds * SECOND))
        # Far below zero, the clock has moved backwards.
        if -MINUTE < age <= (_RETRY_SETTLES_MS if isinstance(action, Retry) else 0):
            return
        try:
            problem = action.find_problem(self._database, instance, last_key)
        except RepairFailed as failure:
            self._mark(repair, instance, "failed", str(failure))
            return
        if not problem or (isinstance(action, TimingAction) and self._answers.get((repair, instance))):
            self._mark(repair, instance, "succeeded", self._describe_left_out(action, repair, instance) or None)
        elif abs(age) > _PATIENCE_MS:
            self._settle(action, repair, instance, last_key, problem)

    def _settle(self, action: StoredAction, repair: int, instance: int, last_key: int, problem: str) -> None:
        """Decide on an item whose effect the history should have shown by now."""
        database = self._database
        is_accepted = self._answers.pop((repair, instance), None)
        (created_at,) = database.execute("SELECT created_at FROM repairs WHERE id = ?", (repair,)).fetchone()
        if isinstance(action, Move | Modify) and database.execute(_HAS_NEW_LISTENER, (instance, last_key)).fetchone():
            # The answer may be lost, and the engine would refuse to move a cancelled token again.
            is_accepted = True
        if is_accepted and isinstance(action, Cancel | Move | Modify):
            self._begin_waiting(repair, instance)
        elif is_accepted and isinstance(action, SetVariables):
            self._follow_stored_write(action, repair, instance, problem)
        elif is_accepted is None and action.can_repeat(database, instance, created_at):
            self._plan_again(repair, instance)
        else:
            database.execute(
                "UPDATE repair_items SET state = 'failed', message = coalesce(message, ?) "
                "WHERE repair = ? AND instance = ?",
                (problem, repair, instance),
            )

    def _begin_waiting(self, repair: int, instance: int, reason: str = _AWAITS_LISTENERS) -> None:
        self._mark(repair, instance, "succeeded" if self._matches(repair, "stopped_at") else "waiting", reason)

    def _plan_again(self, repair: int, instance: int) -> None:
        if self._matches(repair, "stopped_at"):
            self._mark(repair, instance, "skipped", STOPPED)
        else:
            self._mark(repair, instance, "suspended" if self._matches(repair, has_items("suspended")) else "pending")

    def _matches(self, repair: int, condition: str) -> bool:
        return bool(self._database.execute(f"SELECT 1 FROM repairs WHERE id = ? AND {condition}", (repair,)).fetchone())

    def _mark(self, repair: int, instance: int, state: str, message: str | None = None) -> None:
        self._answers.pop((repair, instance), None)
        if state == "sent":
            self._last_sent_at = time.monotonic()
        query = "UPDATE repair_items SET state = ?, message = ?, changed_at = ? WHERE repair = ? AND instance = ?"
        self._database.execute(query, (state, message, self._follower.progress.now, repair, instance))
