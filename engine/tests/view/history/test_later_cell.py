"""The view of a cell whose partitions do not begin at 1."""

import json

from flowplane_engine.core.partitioning import PARTITION_SHIFT
from flowplane_engine.storage.records import RecordReader
from flowplane_engine.view.feeds.journal import Position
from flowplane_engine.view.feeds.rows.journal import RowJournal
from flowplane_engine.view.history.projection import Projection
from flowplane_engine.view.history.tables.database import open_database
from tests.core.partitions import Partitions
from tests.core.scenario import NOON

FORM = json.dumps({"id": "approval", "type": "default", "components": []}).encode()


def store_log(database, partitions, partition):
    batches = list(filter(None, map(RecordReader().read, partitions.records[partition])))
    Projection(database, partition, first_partition=3).store_batches(batches, len(batches))


def test_forms_come_from_the_first_partition_of_the_cell():
    partitions = Partitions(partitions=4)
    partitions.do(1, "deploy", [("approval.form", FORM)])
    partitions.settle()
    database = open_database(":memory:")
    query = "SELECT id, deployed_at FROM resources"

    store_log(database, partitions, 4)
    assert database.execute(query).fetchall() == []
    store_log(database, partitions, 3)
    assert database.execute(query).fetchall() == [("approval", NOON)]
    database.close()


def test_a_copy_skips_what_the_instances_own_partition_has_sent():
    database = open_database(":memory:")
    database.execute("INSERT INTO partitions VALUES (3, 5, 0, 1000), (4, 7, 0, 2000)")
    journal = RowJournal(database)
    journal.serve([])
    journal.milestones.add([3, 4])
    times = json.dumps(journal.milestones.find_sent(0).times)
    position = Position(0, 0, 0, 0, 0, None, None, None, None, sent_until=times, copies_from=times)

    assert position.needs_copy(3 << PARTITION_SHIFT, ended_at=1500)
    assert not position.needs_copy(4 << PARTITION_SHIFT, ended_at=1500)
    database.close()
