"""Staged trees, their release and their way back. Each command is also replayed, and read from a snapshot."""

import pytest
from flowplane_engine.core.imports import staging
from flowplane_engine.core.rejections import CommandRejected
from tests.core.imports.sources import BEGAN, Import, order, task
from tests.core.paging import Stores, page_out


@pytest.fixture
def staged():
    scenario = Import()
    assert scenario.stage(order()).is_changed
    return scenario


def count_billed(scenario):
    return sum(scenario.engine.state.started_by_hour.values())


def test_only_the_commit_releases_and_bills_a_tree(staged):
    with pytest.raises(CommandRejected, match="staged copy"):
        staged.do(staged.engine.resume_instance, staged.key())
    with pytest.raises(CommandRejected, match="The import is open"):
        staged.settle()
    assert staged.jobs() == []
    assert count_billed(staged) == 0
    staged.restore_from_snapshot()

    staged.commit()
    staged.commit()

    assert staged.complete("ship") == {"total": 1}
    assert count_billed(staged) == 1


def test_an_equal_document_changes_nothing_even_if_its_tree_is_on_disk(staged, tmp_path):
    before = len(staged.log)
    staged.checks_each_command = False
    with Stores(tmp_path) as stores:
        page_out(stores.attach(staged.engine).state)

        assert not staged.stage(order()).is_changed

    assert len(staged.log) == before


def test_another_document_replaces_the_tree_and_its_history(staged):
    staged.stage(order(total=2))

    (listed,) = staged.ask("instances")["items"]
    assert (listed["key"], listed["started_at"][:19], listed["is_partial"]) == (str(staged.key()), BEGAN[:19], True)
    assert staged.variables(staged.key()) == {"total": 2}


def test_a_copy_that_somebody_has_cancelled_is_staged_again(staged):
    staged.do(staged.engine.cancel_instance, staged.key())

    assert staged.stage(order()).is_changed
    assert [it["state"] for it in staged.ask("instances")["items"]] == ["active"]


def test_the_original_of_a_cancelled_copy_goes_on(staged):
    staged.do(staged.engine.cancel_instance, staged.key())

    staged.commit()

    assert staged.engine.state.import_ledger.trees["a"].state == "returning"


def test_a_copy_that_has_got_a_signal_is_not_replaced_in_silence(staged):
    staged.signal("alarm")

    assert "has got a message or signal" in staged.stage(order(total=2)).refusal


def test_a_refusal_partway_leaves_nothing(staged):
    before = staged.engine.snapshot()

    outcome = staged.stage(order("b", externalTasks=[task("ship", "b1") | {"priority": 2**40}]))

    assert "32 bits" in outcome.refusal
    assert staged.engine.snapshot() == before


def test_a_tree_that_is_released_later_gets_the_signals_of_the_meantime(staged):
    staged.stage(order("b"))
    staged.commit("a")
    staged.signal("alarm")

    staged.settle("b")

    assert staged.jobs() == ["rescue", "rescue"]


def test_a_staged_process_starts_only_after_the_commit(staged):
    with pytest.raises(CommandRejected, match="staged by an import"):
        staged.do(staged.engine.create_instance, "process")

    staged.commit()

    assert staged.do(staged.engine.create_instance, "process")


def test_after_the_commit_nothing_is_staged_or_aborted(staged):
    staged.commit()

    with pytest.raises(CommandRejected, match="is committed"):
        staged.stage(order())
    with pytest.raises(CommandRejected, match="is committed"):
        staged.do(staged.engine.imports.abort_import, "import")


def test_an_import_after_an_abort_has_the_same_version_numbers(staged):
    staged.do(staged.engine.imports.abort_import, "import")
    with pytest.raises(CommandRejected, match="is aborted"):
        staged.commit()
    staged.settle()
    assert staged.ask("instances")["items"] == []
    assert count_billed(staged) == 0
    staged.do(staged.engine.delete_resource, staged.engine.state.latest["process"].key)
    staged.do(staged.engine.imports.close_import, "import")
    assert not staged.engine.state.deployments

    staged.open()

    staged.restore_from_snapshot()
    staged.commit()
    assert staged.start(version=7)


@pytest.mark.parametrize(
    ("action", "refusal"),
    [
        (lambda it: it.complete("ship"), "has moved on"),
        (lambda it: it.set(it.key(), total=2), "has moved on"),
        (lambda it: it.do(it.engine.cancel_instance, it.key()), "has moved on"),
        (lambda it: (it.do(it.engine.suspend_instance, it.key()), it.signal("alarm")), "has moved on"),
        (lambda it: it.take("ship"), "has locked"),
    ],
)
def test_a_tree_that_has_changed_is_not_withdrawn(staged, action, refusal):
    staged.commit()
    action(staged)

    assert refusal in staged.change("withdraw").refusal


def test_an_unchanged_tree_is_withdrawn_until_the_originals_are_deleted(staged):
    staged.stage(order("b"))
    staged.commit()

    assert staged.change("withdraw").is_changed

    assert staged.jobs() == ["ship"]
    staged.do(staged.engine.imports.finish_import, "import")
    with pytest.raises(CommandRejected, match="is finishing"):
        staged.change("withdraw", "b")


def test_the_ledger_is_bounded(staged, monkeypatch):
    monkeypatch.setattr(staging, "MAX_TREES", 1)
    staged.stage(order("b"))

    assert "Import fewer processes" in staged.stage(order("c")).refusal
