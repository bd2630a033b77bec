"""A replay: predicts what one cell's recently ended instances would have done with the files of a deployment."""

from __future__ import annotations

import sqlite3
import time
from functools import lru_cache
from typing import TYPE_CHECKING, Final

from flowplane_engine.core.records.requests import AddForm
from flowplane_engine.languages.bpmn.graph import Process, ResourceKind
from flowplane_engine.languages.dmn.model import DecisionFile
from flowplane_engine.languages.feel.chance import CHANCE
from flowplane_engine.protocol.versions import ReadVersions, WantedModel
from flowplane_engine.support.redaction import describe_failure
from flowplane_engine.view.history.tables.rows import to_json
from flowplane_engine.view.playing.jobs import CellReplay, Prediction, Replayed
from flowplane_engine.view.playing.play import OutOfTime, OverBudget
from flowplane_engine.view.playing.prediction import NewVersions, predict
from flowplane_engine.view.playing.recordings import Unknown, find_ended
from flowplane_engine.view.playing.reproduction import write_script
from flowplane_engine.view.playing.scratch import Deployment, InvalidFiles, make_engine

if TYPE_CHECKING:
    from flowplane_engine.core.commands.deployments import Deployed
    from flowplane_engine.core.engine import Engine
    from flowplane_engine.view.playing.jobs import ReplayJob
    from flowplane_engine.view.playing.recordings import Recording
    from flowplane_engine.view.playing.reproduction import OwnWrites
    from flowplane_engine.view.playing.schemas import NewReplay
    from flowplane_engine.view.playing.scratch import VersionReader

# Instances that have used the same versions share a scratch engine.
_MAX_ENGINES: Final = 8
_UUID_ROUNDS: Final = 4
_BY_UUID: Final = "The path may depend on a random UUID."
_STEPS_BETWEEN_CHECKS: Final = 100_000
_PROCESS_IDS: Final = "SELECT DISTINCT process_id FROM instances WHERE key IN (SELECT value FROM json_each(?))"


def replay(body: NewReplay, job: ReplayJob, read_versions: VersionReader, history: sqlite3.Connection) -> CellReplay:
    """Return the verdicts, for as many instances as the time allows. Raises `Refused`."""
    deployment = Deployment(read_versions)
    try:
        deployment.add_files(body)
        _, deployed = deployment.deploy(job.now)
    except InvalidFiles as invalid:
        return CellReplay(errors=invalid.problems)
    result = CellReplay()
    history.set_progress_handler(lambda: time.monotonic() > job.deadline, _STEPS_BETWEEN_CHECKS)
    try:
        recordings = find_ended(history, *_list_changed(deployed), body.limit)
        # A process that only calls the changed models starts in its latest version.
        process_ids = history.execute(_PROCESS_IDS, (to_json([it.key for it in recordings]),)).fetchall()
        deployment.add_calls([WantedModel(ResourceKind.PROCESS, process_id) for (process_id,) in process_ids])
        judge = _Judge(deployment, job, history)
        while recordings:
            # Only the verdict stays in memory.
            recording = recordings.pop(0)
            prediction = judge.judge(recording)
            result.instances.append(Replayed(recording.key, recording.ended_at, recording.business_key, prediction))
    except OutOfTime:
        result.is_cut_short = True
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_INTERRUPT:
            raise
        result.is_cut_short = True
    finally:
        history.set_progress_handler(None, 0)
    return result


def _list_changed(deployed: list[Deployed]) -> tuple[list[str], list[str]]:
    """Return the ids of the processes and the decisions that get a new version, or of all if none does."""
    playable = [it for it in deployed if isinstance(it.model, Process | DecisionFile)]
    models = [it.model for it in [it for it in playable if it.is_new] or playable]
    process_ids = [model.id for model in models if isinstance(model, Process)]
    decision_ids = [decision.id for model in models if isinstance(model, DecisionFile) for decision in model.decisions]
    return process_ids, decision_ids


class _Judge:
    """Plays each instance twice: on its own versions, and then on the new ones."""

    def __init__(self, deployment: Deployment, job: ReplayJob, history: sqlite3.Connection) -> None:
        self._deployment = deployment
        self._job = job
        self._history = history
        self._new_versions = self._deploy()
        self._find_own_versions = lru_cache(_MAX_ENGINES)(self._load_own_versions)

    def judge(self, recording: Recording) -> Prediction:
        """Return the verdict on one instance. Raises `OutOfTime`."""
        if time.monotonic() > self._job.deadline:
            raise OutOfTime
        # A longer transaction would keep the view from emptying its write-ahead log.
        self._history.execute("BEGIN")
        try:
            recording.read_details(self._history)
            return self._predict_for_any_uuids(recording)
        except Unknown as unknown:
            return Prediction("cannot_tell", message=str(unknown))
        except OutOfTime, MemoryError, sqlite3.Error:
            raise
        except OverBudget as excess:
            reason = f"The replay of this instance has stopped. {excess}"
        except Exception as error:  # noqa: BLE001 - one odd instance must not keep all others from their verdicts
            reason = f"The replay of this instance has failed unexpectedly: {describe_failure(error)}"
        finally:
            self._history.rollback()
        self._find_own_versions.cache_clear()
        self._new_versions = self._deploy()
        return Prediction("cannot_tell", message=reason)

    def _predict_for_any_uuids(self, recording: Recording) -> Prediction:
        """The history does not tell which UUIDs were drawn, so a verdict must hold for several."""
        drawn_uuids = CHANCE.drawn_uuids
        first = self._predict(recording, recording.key)
        if CHANCE.drawn_uuids != drawn_uuids and first.verdict != "cannot_tell":
            for number in range(1, _UUID_ROUNDS):
                other = self._predict(recording, recording.key * _UUID_ROUNDS + number)
                if (other.verdict, other.element_id) != (first.verdict, first.element_id):
                    raise Unknown(_BY_UUID)
        return first

    def _predict(self, recording: Recording, seed: int) -> Prediction:
        engine, own_writes = self._find_own_versions(recording.version_keys)
        script = write_script(engine, recording, own_writes, seed, self._job.deadline)
        return predict(self._new_versions, script, self._job.deadline)

    def _deploy(self) -> NewVersions:
        engine, deployed = self._deployment.deploy(self._job.now)
        forms = {it.model.form_id for it in deployed if it.is_new and isinstance(it.model, AddForm)}
        return NewVersions(engine, forms, has_all_models=self._deployment.versions.is_complete)

    def _load_own_versions(self, keys: frozenset[int]) -> tuple[Engine, OwnWrites]:
        return make_engine(self._deployment.read_versions(ReadVersions(keys=sorted(keys)))), {}
