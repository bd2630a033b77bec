"""A local node's output and exits outlast its restart."""

from provisioning.backends.local.launch import EARLIER_LOG, EARLIER_LOG_BYTES
from tests.engine_releases import CURRENT_RELEASE
from tests.waiting import wait_until


def test_earlier_output_is_kept_up_to_a_size_and_each_exit_is_reported(harness):
    harness.settings.releases[CURRENT_RELEASE].write_text('#!/bin/sh\necho "run $$."\n')
    cluster = harness.desired()
    earlier, pids, runs = harness.node(cluster).log / EARLIER_LOG, [], set()
    for number in range(3):
        pids.append(harness.start(cluster).process.pid)
        wait_until(lambda: not harness.record(cluster).is_running())
        runs |= {found.run for found in harness.backend.observe(cluster).exits}
        if not number:
            earlier.write_bytes(b"x" * EARLIER_LOG_BYTES)

    assert [f"run {pid}." in earlier.read_text() for pid in pids] == [True, True, False]
    assert (earlier.stat().st_size, len(runs)) == (EARLIER_LOG_BYTES, 3)


def test_a_requested_stop_is_no_exit(harness):
    cluster = harness.desired()
    harness.start(cluster)
    harness.backend.stop(cluster, [0], fencing_token=harness.next_token())
    wait_until(lambda: not harness.record(cluster).is_running())

    assert harness.backend.observe(cluster).exits == ()
