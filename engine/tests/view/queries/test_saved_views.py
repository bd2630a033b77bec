"""Saved views belong to a member or to the team, and are bounded."""

from flowplane_engine.view.queries.saved_views import MAX_OF_A_LIST
from tests.view.tasks.members import ADA, BEN
from tests.view.tasks.office import Office


def test_a_view_of_tasks_is_its_members_alone():
    office = Office()
    office.act(ADA, "POST", "task-views", name="Large")
    office.act(BEN, "DELETE", "task-views/1")
    office.ask("saved-views/1", method="DELETE")
    assert [b"Large" in office.act(it, "GET", "task-views").body for it in (ADA, BEN)] == [True, False]
    assert office.ask("saved-views")["items"] == []


def test_a_full_list_can_still_replace_a_view():
    office = Office()
    names = [*map(str, range(MAX_OF_A_LIST + 1)), "0"]
    statuses = [office.request("saved-views", method="POST", body={"page": "jobs", "name": it}).status for it in names]
    assert statuses[-3:] == [200, 409, 200]
