"""However restores and rewinds follow each other, the engine's data gets each record once."""

import random
import sqlite3
from contextlib import closing

import pytest
from flowplane_engine.view.destinations.kafka.client import Partition
from flowplane_engine.view.sources.position import Position
from flowplane_engine.view.sources.ranges import Range, subtract

ORDERS = Partition("orders", 0)


@pytest.mark.parametrize("seed", range(30))
def test_restores_neither_lose_nor_repeat_a_record(seed):
    chance = random.Random(seed)
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as database:
        position = Position(database, "source", 0)
        with position.advancing({ORDERS: 0}) as tally:
            tally.has_begun = True
        taken, backups = [], [([], position.dump())]
        steps = chance.choices(["read", "back up", "restore", "accept", "cancel", "mistake"], [6, 2, 1, 1, 1, 1], k=80)

        for step in [*steps, "accept", *["read"] * 80]:
            if step == "read":
                position.jump()
                taken = [*taken, position.offsets[ORDERS]]
                with position.advancing({ORDERS: taken[-1] + 1}):
                    tally.taken_count += 1
            elif step == "back up":
                backups.append((taken, position.dump()))
            elif step == "restore":
                taken, dump = chance.choice(backups)
                position.compare_with_backup(dump, 0)
            elif step == "cancel":
                position.cancel_rewinds()
            elif step == "mistake":
                position.go_back(position.list_reached())
                position.cancel_rewinds()
            else:
                position.go_back(tally.missed)

    assert sorted(taken) == list(range(position.offsets[ORDERS]))


def test_going_back_to_a_time_includes_what_an_earlier_rewind_would_jump_over():
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as database:
        position = Position(database, "source", 0)
        position.offsets[ORDERS] = 300
        position.go_back([Range(ORDERS, 100, 200)])

        position.go_back(subtract(position.list_reached(), [Range(ORDERS, 0, 50)]))

    assert position.offsets == {ORDERS: 50}
    assert position.tally.passed == []
    assert [n for it in position.tally.rewound for n in range(it.start, it.end)] == list(range(50, 300))
