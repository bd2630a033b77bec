"""The control plane's tests. docs/develop/testing.md says how to run and write them.

They use real components, except for these fakes and patches, each with its reason:

- a region in memory (`fake_region.py`), or in a folder for several processes (`shared_region.py`). Reason: exactly
  timed faults; thousands of reconciliations.
- simulated engines, and a replaced time function in PostgreSQL (`provisioning/simulation`). Reason: faults that last
  for hours.
- `tests/examples/gateway.py`. Reason: a busy engine.
- a fault-injecting proxy before localstripe (`billing/payments/servers.py`). Reason: localstripe lacks parts of
  Stripe.
- another, with TLS and credentials, before OpenSearch (`opensearch/proxy.py`). Reason: its Maven artifacts lack the
  security plugin.
- shifted timestamps (`due_at`, `start_after`, `rollout_deadline`, leases); `timezone.now` and `time.time` skewed by
  an hour, a certificate's date, the month's end. Reason: tests cannot wait.
- `executor.execute`, `services.record_reconciliation` wrapped. Reason: to crash around them, or inspect results.
- lowered limits (simultaneous deletions, objects per batch); a fake engine that does not start or stop. Reason: tests
  lack a thousand clusters and a broken release.
- no `idle_in_transaction_session_timeout` in `test_database_clock.py`. Reason: libfaketime shows PostgreSQL's alarm
  handler the true time, which terminates sessions at random.
- a busy S3 server, an unknown `PATH`, a disk that reports being full. Reason: tests must not break the real ones.
- passwords hashed in one round, static files listed once and Helm's output cached, only in pytest's own process.
  Reason: speed.
- one more warning in each preview (`architecture/test_previews.py`). Reason: most changes have none by themselves.
- `for_organization` without its filter. Reason: row-level security alone must isolate organizations.
- an engine call that fails the test. Reason: no engine may be contacted.
- `EmailMessage.send`, `workqueue.notify_on_commit`, `schedules.back_up_cluster`, an engine's responses in `starting`,
  a release's state: each in a test or two. Reason: exactly timed errors.

PostgreSQL faults are real: a trigger raises the actual error codes, a role loses its connections, or the server is
killed.

PostgreSQL does not search for the best order of joins in the database that test files share (`databases.py`). The
demo, the tests in `e2e` and the benchmarks use its defaults.

These guarantees have no test file of their own, and are covered by others in the suites:

- data on a volume is swapped, copied and restored safely: `engine/tests/node/backup`, `charts/test_manual_install.py`.
- an engine's responses are parsed correctly: `test_contract.py`, `test_kubernetes_observation.py`.
- concurrent and killed invoice runs write the same invoices: `test_concurrent_runs.py`, with two batches.
"""
