"""How the local backend observes real nodes."""

import signal
from contextlib import ExitStack
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import psutil
import pytest
from cryptography.hazmat.primitives.serialization import Encoding, load_pem_private_key
from django.conf import settings
from joserfc.jwk import ECKey

from provisioning import conditions, planner
from provisioning.backends.engine import endpoint, tls
from provisioning.backends.local import status
from provisioning.backends.local.environment import VIEW_MEMORY_MIB
from provisioning.backends.local.files import write_atomically
from provisioning.backends.local.tls import KeyPairFiles, names_in_certificate
from provisioning.domain.spec import BackupRef, DesiredData, TaskState
from tests.e2e.stack import is_alive
from tests.engine_releases import CURRENT_RELEASE
from tests.provisioning.backends.conftest import LocalHarness
from tests.provisioning.backends.contract import await_change, await_observed, follow

pytestmark = pytest.mark.engine

# With an empty SETTINGS frame, after which a connection may stay idle (RFC 9113, section 3.4).
HTTP_2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes.fromhex("000000 04 00 00000000")


@pytest.fixture
def harness(harness):
    real = LocalHarness(replace(harness.settings, releases=settings.ENGINE_RELEASES))
    real.backend.publish_keys({"keys": [ECKey.generate_key().as_dict(private=False)]})
    return real


@pytest.fixture
def cluster(harness):
    return harness.desired()


@pytest.mark.faults
def test_the_watch_reports_when_a_node_serves_hangs_and_recovers(harness, cluster):
    def is_available():
        return harness.backend.observe(cluster).available

    node = harness.start(cluster).process
    with follow(harness.backend) as changes:
        await_change(changes, cluster.cluster_id, lambda: harness.node(cluster).status.exists() and is_available())
        node.signal(signal.SIGSTOP)
        await_change(changes, cluster.cluster_id, lambda: not is_available())
        assert "is not responding" in harness.backend.observe(cluster).waits_for
        node.signal(signal.SIGCONT)
        await_change(changes, cluster.cluster_id, is_available)


def test_observe_uses_the_status_saved_by_the_watch(harness, cluster, monkeypatch):
    monkeypatch.setattr(status, "FRESH_SECONDS", 600)
    harness.start(cluster)
    folder = harness.node(cluster)
    with follow(harness.backend) as changes:
        await_change(
            changes, cluster.cluster_id, lambda: folder.status.exists() and harness.backend.observe(cluster).available
        )
    folder.management_socket.unlink()

    assert harness.backend.observe(cluster).available
    # One missed response must not get the node stopped for an unverified backup.
    restored = replace(cluster, data=DesiredData(1, BackupRef(cluster.cluster_id, 1)))
    assert harness.backend.observe(restored).data is TaskState.RUNNING
    monkeypatch.setattr(status, "FRESH_SECONDS", 0)
    assert not harness.backend.observe(cluster).available


@pytest.mark.faults
def test_the_watch_reports_a_full_node_which_still_takes_flowplanes_connections(harness, cluster):
    harness.start(cluster)
    address = await_observed(harness.backend, cluster, lambda observed: observed.available).endpoint.grpc
    authority = harness.settings.ca_cert.read_text()

    with follow(harness.backend) as changes, ExitStack() as held:
        for _ in range(1110):
            connection = endpoint.connect(address, authority=authority, seconds=20)
            held.callback(connection.close)
            connection.send(HTTP_2_PREFACE)
        await_change(changes, cluster.cluster_id, lambda: harness.backend.observe(cluster).clients[0].reached_limits)
        observed = harness.backend.observe(cluster)

    (condition,) = conditions.derive_clients(cluster, observed, is_refused_by_edge=False)
    assert "limit of 1,000 connections. Clients that have shown no valid token hold" in condition.message
    assert (observed.available, observed.client_failure) == (True, "")


def test_a_certificate_is_renewed_while_the_node_runs(harness, cluster):
    node = harness.start(cluster).process
    await_observed(harness.backend, cluster, lambda observed: observed.available)
    files, names = KeyPairFiles(harness.folder(cluster).tls), names_in_certificate(cluster, harness.settings)
    authority = tls.load_authority(harness.settings.ca_cert, harness.settings.ca_key)

    for age_days, reason in ((300, "PartitionsHealthy"), (400, "ClientsCannotConnect")):
        key = load_pem_private_key(files.key.read_bytes(), None)
        old = tls.issue_certificate(key, names, authority, datetime.now(UTC) - timedelta(days=age_days))
        write_atomically(files.chain, old.public_bytes(Encoding.PEM))
        observed = harness.backend.observe(cluster)
        assert reason in {it.reason for it in conditions.derive(cluster, observed, None, deletion_requested=False)}
        assert planner.next_action(cluster, observed) == planner.RepairDrift()

        harness.backend.repair(cluster, fencing_token=harness.next_token())

        observed = harness.backend.observe(cluster)
        assert (observed.drift, observed.client_failure, node.is_alive()) == ("", "", True)


def test_a_certificate_that_ends_with_its_authority_is_not_renewed_over_and_over(harness, monkeypatch):
    monkeypatch.setattr(tls, "LIFETIME", timedelta(days=30_000))
    monkeypatch.setattr(tls, "RENEW_BELOW", timedelta(days=10_000))
    authority = tls.load_authority(harness.settings.ca_cert, harness.settings.ca_key)

    assert tls.is_reusable(tls.ensure_key_pair(tls.KeyPair(b"", b""), authority, ["a"]), authority, ["a"])


def test_low_disk_space_is_reported(harness, cluster):
    program = harness.region.path / "with-large-reserve"
    program.write_text(f'#!/bin/sh\nexec "{settings.ENGINE_RELEASES[CURRENT_RELEASE]}" --disk-reserve {2**40}\n')
    program.chmod(0o755)
    harness.with_settings(releases={CURRENT_RELEASE: program}).start(cluster, [0], fencing_token=1)

    observed = await_observed(harness.backend, cluster, lambda observed: observed.node(0).responds)

    assert not observed.available
    assert observed.waits_for.startswith("The engine's disk is nearly full.")


def test_a_node_enforces_the_memory_limit_of_its_size(harness, cluster):
    tiny = replace(cluster, size=replace(cluster.size, memory_mib=VIEW_MEMORY_MIB + 10))
    harness.start(tiny)

    observed = await_observed(harness.backend, tiny, lambda observed: observed.node(0).responds)

    assert observed.waits_for.startswith("The engine's memory is full")


@pytest.mark.parametrize(
    ("content", "cause", "is_damaged"),
    [("99", "a later release wrote its data.", False), ("?", "its data is damaged.", True)],
)
def test_unreadable_data_is_reported(harness, cluster, content, cause, is_damaged):
    data = harness.node(cluster).data
    data.mkdir(parents=True)
    (data / "format").write_text(content)
    harness.start(cluster)

    observed = await_observed(harness.backend, cluster, lambda observed: not observed.running)

    assert observed.last_exit.endswith(cause)
    assert bool(observed.damage) is is_damaged
    assert observed.exits[0].has_newer_data is not is_damaged


def test_deleting_kills_a_running_engine_and_leaves_nothing(harness, cluster):
    record = harness.start(cluster)
    await_observed(harness.backend, cluster, lambda observed: observed.available)
    (log_server,) = psutil.Process(record.process.pid).children()

    harness.backend.delete(cluster.cluster_id, fencing_token=harness.next_token())

    # The log server must exit before the folder is deleted, or it could recreate files there.
    assert not is_alive(log_server.pid)
    assert not harness.backend.observe(cluster).exists
    assert list(harness.backend.inventory()) == []


def test_deleting_or_stopping_a_missing_cluster_succeeds(harness, cluster):
    harness.backend.stop(cluster, cluster.node_ids, fencing_token=1)

    assert harness.backend.delete(cluster.cluster_id, fencing_token=2)
    assert not harness.backend.observe(cluster).exists
