"""The tests from the long suites that every change must pass. `make test-promises` runs them, and `.ci/run` calls it.

An entry is a file or one of its test functions. Its quick tests are left to `make test`, and those with the marker
`chaos` to `make chaos`. An entry without any other test fails the run, so name each function that must not go missing.

Add the cheapest test of a new feature or a serious fault, unless a quick test can show the same.
"""

from __future__ import annotations

PROMISES = {
    "The shared database never holds workflow state.": (
        "tests/e2e/test_no_workflow_state.py::test_workflow_data_is_stored_only_in_the_engine",
    ),
    "Every route admits only those who have its rights.": (
        "tests/architecture/test_access.py::test_every_route_admits_those_in_the_table",
        "tests/architecture/test_access.py::test_every_route_hides_the_organization_from_outsiders",
        "tests/architecture/test_access.py::test_the_operator_site_is_closed_to_customers",
    ),
    "Data from earlier releases still opens completely.": (
        "tests/released/test_account_data.py::test_the_upgraded_schema_equals_that_of_a_new_database",
        "tests/released/test_account_data.py::test_every_stored_row_keeps_its_values",
        "engine/tests/formats/test_formats.py",
        "engine/tests/formats/test_releases.py",
        "engine/tests/node/backup/test_recorded_backups.py",
    ),
    "Stock clients work unchanged.": (
        "engine/tests/clients/test_sdk_history.py",
        "engine/tests/testing/test_process_test.py",
    ),
    "Three nodes lose nothing when one is killed.": (
        "engine/tests/node/cluster/test_faults.py::test_a_leader_is_killed_under_load_and_no_order_is_lost",
    ),
    "A cluster that has lost most of its disks never continues by itself.": (
        "engine/tests/node/cluster/test_lost_majority.py::test_an_outdated_survivor_continues_only_after_a_decision",
    ),
    "A newcomer gets from sign-up to a completed instance in a browser.": (
        "tests/e2e/test_browser_work.py::test_from_sign_up_to_a_completed_instance_with_a_decision_and_a_user_task",
    ),
}
# These run on the testbed's tier `packaged`, which has a real API server and simulated pods.
PROMISES_ON_KUBERNETES = {
    "A cluster is provisioned through Kubernetes.": ("tests/provisioning/backends/faults/test_lifecycle.py",),
}


def list_entries(promises: dict[str, tuple[str, ...]]) -> list[str]:
    return [entry for entries in promises.values() for entry in entries]
