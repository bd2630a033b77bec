"""A region knows which sealing key a node was started with, or says that it does not."""

from base64 import b64encode
from datetime import UTC, datetime, timedelta

import pytest

from provisioning.backends.engine.stores.encryption import derive_key_id, first_key_id
from provisioning.backends.kubernetes.start_keys import find_start_key


@pytest.mark.parametrize(("minute", "expected"), [(4, ""), (5, ""), (6, first_key_id("new"))])
def test_only_a_container_that_is_younger_than_the_secret_has_its_key(minute, expected):
    writes = [{"time": "2026-01-01T12:05:00Z"}, {"time": "2026-01-01T12:00:00Z"}]
    secret = {"metadata": {"managedFields": writes}, "data": {"keys": b64encode(b"new,old").decode()}}

    assert find_start_key(secret, datetime(2026, 1, 1, 12, minute, tzinfo=UTC)) == expected


def test_a_local_node_has_the_key_of_the_worker_that_started_it(harness, backup_store):
    desired = harness.desired()

    harness.with_settings(store=backup_store).start(desired, [0], fencing_token=1)

    expected = derive_key_id(backup_store.master_keys[0], desired.cluster_id)
    assert harness.backend.read_start_key(desired.cluster_id, 0, timedelta()) == expected
