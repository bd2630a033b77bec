"""A restore counts the history that its backup cannot bring back."""

import asyncio
from contextlib import closing

import msgspec
import pytest
from flowplane_engine.node.backup.contents import Chain
from flowplane_engine.protocol.history import HISTORY_COPY, REPLAY_PLAN, PartitionPlan, ReplayPlan
from flowplane_engine.protocol.messages import FOLDER, LogRange, Progress, ViewSettings
from flowplane_engine.storage.versions import RESTORED_HISTORY
from flowplane_engine.view.history.losses import list_losses
from flowplane_engine.view.restored_history import open_history

NOW = 1_800_000_000_000


@pytest.mark.parametrize(
    ("content", "expected"),
    [(b"", []), (b"no database" * 500, [("records", "damage", 40)]), (None, [("records", "disk_shortage", 40)])],
    ids=["whole", "damaged", "no room"],
)
def test_a_damaged_or_missing_checkpoint_counts_as_lost_history(tmp_path, content, expected):
    (tmp_path / FOLDER).mkdir()
    restored = tmp_path / RESTORED_HISTORY
    restored.mkdir(parents=True)
    if content is not None:
        (restored / HISTORY_COPY).write_bytes(content)
    plan = ReplayPlan({1: PartitionPlan("snapshot", snapshot_position=40, logs=[], end=40, continues_at=40)}, None)
    chain = Chain("chain", NOW, 1, [40], generation=0 if content is None else 1, checkpoint_size=30)
    plan.taken_at = NOW + 60_000
    plan.lacks_checkpoint = chain.lacks_checkpoint
    (restored / REPLAY_PLAN).write_bytes(msgspec.json.encode(plan))
    settings = ViewSettings(str(tmp_path), origin="restored")
    progress = Progress(NOW, True, {1: LogRange(41, 40, "")}, None, 2**40)

    with closing(asyncio.run(open_history(settings, progress))) as database:
        assert [(loss.kind, loss.cause, loss.count) for loss in list_losses(database, NOW)] == expected
        assert all(loss.last_at > plan.taken_at for loss in list_losses(database, NOW))
