"""Comments and unfinished entries follow their task, are bounded, and go with their instance."""

import json

import pytest
from flowplane_engine.view.actions.erasure.removal import remove_instances
from flowplane_engine.view.history.retention import delete_instances
from flowplane_engine.view.settings.replication.part import Origin
from flowplane_engine.view.settings.replication.rows import Rows
from flowplane_engine.view.startup import REPLICATED_TABLES
from flowplane_engine.view.tasks.comments import MAX_COMMENTS
from flowplane_engine.view.tasks.drafts import MAX_DRAFT_BYTES
from flowplane_engine.view.tasks.notes import delete_unused_notes
from tests.view.tasks.members import ADA, BEN, BOSS, CY, open_task, work
from tests.view.tasks.office import Office

ENTRIES = '{"amount": 12}'


@pytest.fixture
def office():
    return Office()


@pytest.fixture
def key(office):
    key = open_task(office, supplier="Acme")
    work(office, key, ADA, "claim")
    office.comment(ADA, key, "First")
    office.act(ADA, "PUT", f"tasks/{key}/draft", form_data=ENTRIES)
    return key


def stored(office):
    return [text for (text,) in office.database.execute("SELECT text FROM task_notes")]


def copy_rows(source, target, origin):
    for table in REPLICATED_TABLES:
        rows = Rows(source.database, table)
        for entry_id in rows.list_ids():
            Rows(target.database, table).write(entry_id, rows.read(entry_id), origin)


def test_the_next_assignee_gets_the_comments_and_the_entries(office, key):
    office.act(ADA, "POST", f"tasks/{key}/assignment", assignee=CY.address, comment="Yours")
    form = json.loads(office.act(CY, "GET", f"tasks/{key}/form").body)
    assert [it["text"] for it in form["comments"]] == ["First", "Yours"]
    assert form["draft"]["form_data"] == ENTRIES
    assert not form["draft"]["is_partial"]
    assert form["draft"]["actor_id"] == ADA.address
    assert [it["name"] for it in form["variables"]] == ["supplier"]


def test_only_the_author_changes_a_comment_and_a_manager_also_deletes_it(office, key):
    changes = [office.act(it, "PATCH", f"tasks/{key}/comments", id=1, text="New").status for it in (BEN, BOSS, ADA)]
    assert changes == [404, 404, 200]
    assert office.comments(key) == ["New"]
    deletions = [office.act(it, "POST", f"tasks/{key}/comment-deletion", id=1).status for it in (BEN, BOSS)]
    assert deletions == [404, 200]
    assert office.comments(key) == []


@pytest.mark.parametrize(("caller", "text", "status"), [(CY, "Hi", 404), (ADA, " ", 400), (ADA, "First", 200)])
def test_a_strangers_an_empty_and_a_repeated_comment_add_nothing(office, key, caller, text, status):
    assert office.comment(caller, key, text).status == status
    assert office.comments(key) == ["First"]


@pytest.mark.parametrize(
    ("caller", "body", "reason"),
    [
        (BEN, {"form_data": "{}"}, "now assigned"),
        (ADA, {"form_data": "{}", "expected_revision": ""}, "in the meantime"),
        (ADA, {"form_data": '{"supplier": "Other"}'}, "read-only"),
        (ADA, {"form_data": "[]"}, "JSON object"),
        (ADA, {"form_data": " " * MAX_DRAFT_BYTES + "{}"}, "64 KiB"),
    ],
)
def test_a_refused_draft_leaves_the_kept_one(office, key, caller, body, reason):
    assert reason in office.act(caller, "PUT", f"tasks/{key}/draft", **body).detail
    assert stored(office) == ["First", ENTRIES]


def test_a_draft_is_refused_while_its_form_is_missing(office, key):
    office.form_kind = "missing"

    answer = office.act(ADA, "PUT", f"tasks/{key}/draft", form_data='{"amount": 13}')

    assert answer.status == 409
    assert "not deployed" in answer.detail
    assert stored(office) == ["First", ENTRIES]


CITY = {"type": "textfield", "key": "address.city"}
STREET = {"type": "textfield", "key": "address.street"}
AMOUNT = {"type": "number", "key": "amount"}
ADDRESS = {"city": "Ulm", "street": "Markt"}


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ([AMOUNT | {"readonly": True}, CITY, STREET], {"address": ADDRESS}),
        ([CITY, STREET], {"address": ADDRESS}),
        ([AMOUNT, CITY, STREET | {"readonly": True}], {"amount": 12, "address": {"city": "Ulm"}}),
        ([{"type": "dynamiclist", "path": "amount", "isRepeating": True, "components": []}], {}),
    ],
    ids=["read-only", "removed", "in a group", "now a list"],
)
def test_a_draft_leaves_out_what_a_changed_form_does_not_take(office, key, monkeypatch, fields, expected):
    monkeypatch.setattr("tests.view.tasks.office.SCHEMA", json.dumps({"components": [AMOUNT, CITY, STREET]}))
    office.act(ADA, "PUT", f"tasks/{key}/draft", form_data=json.dumps({"amount": 12, "address": ADDRESS}))

    monkeypatch.setattr("tests.view.tasks.office.SCHEMA", json.dumps({"components": fields}))

    draft = office.ask(f"tasks/{key}/form")["draft"]
    assert json.loads(draft["form_data"]) == expected
    assert draft["is_partial"]


NOTE = {"type": "textfield", "key": "note"}


def use_columns(monkeypatch, *columns):
    rows = {"type": "dynamiclist", "path": "items", "isRepeating": True, "components": columns}
    monkeypatch.setattr("tests.view.tasks.office.SCHEMA", json.dumps({"components": [rows, AMOUNT]}))


def test_the_rows_of_a_draft_lose_only_the_column_that_was_removed(office, key, monkeypatch):
    use_columns(monkeypatch, AMOUNT, NOTE)
    revisions = office.ask(f"tasks/{key}/form")["list_revisions"]
    entries = {"items": [{"amount": 1, "note": "a"}, {"amount": 2}], "$lists": revisions}
    office.act(ADA, "PUT", f"tasks/{key}/draft", form_data=json.dumps(entries))

    use_columns(monkeypatch, AMOUNT)

    draft = json.loads(office.ask(f"tasks/{key}/form")["draft"]["form_data"])
    assert draft["items"] == [{"$row": None, "amount": 1}, {"$row": None, "amount": 2}]


def test_a_drafts_rows_are_refused_without_the_revision_of_their_list(office, key, monkeypatch):
    use_columns(monkeypatch, AMOUNT)

    answer = office.act(ADA, "PUT", f"tasks/{key}/draft", form_data='{"items": [{"amount": 1}]}')

    assert answer.status == 400
    assert "list_revisions" in answer.detail
    assert stored(office) == ["First", ENTRIES]


def test_a_draft_without_rows_needs_no_revision(office, key, monkeypatch):
    use_columns(monkeypatch, AMOUNT)

    answer = office.act(ADA, "PUT", f"tasks/{key}/draft", form_data='{"amount": 13}')

    assert answer.status == 200
    assert stored(office) == ["First", '{"amount": 13}']


def test_saving_rows_of_a_list_that_has_changed_says_that_they_are_left_out(office, key, monkeypatch):
    use_columns(monkeypatch, AMOUNT)
    entries = {"items": [{"amount": 1}], "amount": 13, "$lists": {"items": "an earlier one"}}

    draft = json.loads(office.act(ADA, "PUT", f"tasks/{key}/draft", form_data=json.dumps(entries)).body)

    assert draft["is_partial"]
    assert json.loads(draft["form_data"]).keys() == {"amount", "$lists"}


def test_a_task_has_a_limited_number_of_comments(office, key):
    statuses = [office.comment(BEN, key, str(it)).status for it in range(MAX_COMMENTS)]
    assert statuses[-2:] == [200, 409]


def test_only_the_notes_of_ended_tasks_make_room(office, key, monkeypatch):
    monkeypatch.setattr("flowplane_engine.view.tasks.notes.MAX_BYTES", 1100)
    other = open_task(office)
    assert office.comment(ADA, other, "More").status == 409
    work(office, key, ADA, "complete")
    assert office.comment(ADA, other, "More").status == 200
    assert "First" not in stored(office)


def test_a_draft_ends_with_its_task_and_a_comment_with_its_history(office, key):
    def clean():
        delete_unused_notes(office.database, 2 * office.now)
        return stored(office)

    assert clean() == ["First", ENTRIES]
    work(office, key, ADA, "complete")
    assert clean() == ["First"]
    delete_instances(office.database, list(zip(office.keys())))
    assert clean() == []


def test_an_erasure_deletes_the_notes_at_once(office, key):
    work(office, key, ADA, "complete")
    remove_instances(office.database, None, office.keys())
    assert stored(office) == []


@pytest.mark.parametrize("origin", Origin)
def test_a_standby_a_restore_and_a_clone_have_the_notes(office, key, origin):
    successor = Office()
    open_task(successor, supplier="Acme")
    copy_rows(office, successor, origin)
    assert successor.comments(key) == ["First"]


def test_another_task_that_gets_the_key_after_a_restore_has_no_notes(office, key):
    restored = Office()
    restored.wait(5)
    assert open_task(restored, supplier="Other") == key
    copy_rows(office, restored, Origin.BACKUP)
    assert restored.comments(key) == []


@pytest.mark.parametrize(("seen", "status", "left"), [("2-1", 409, ["First", "{}"]), ("2-2", 200, ["First"])])
def test_only_the_entries_that_a_page_has_shown_are_discarded(office, key, seen, status, left):
    office.act(ADA, "PUT", f"tasks/{key}/draft", form_data="{}")
    assert office.act(BOSS, "POST", f"tasks/{key}/draft-deletion", expected_revision=seen).status == status
    assert stored(office) == left
