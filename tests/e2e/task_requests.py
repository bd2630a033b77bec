"""Sends canaries through the task lists, and through each change of a task."""

import json
from urllib.parse import quote, urlencode

import pytest

from embedded.errors import SetupError
from embedded.http_client import wait_for
from tests.views import TASK_MODEL


def work_on_task(view, customer, cluster_id, shop, text):
    """The task ends, because a running instance would change what the test counts."""
    shop.deploy(TASK_MODEL.format(process_id="marked-task", name=text, kind="").encode())
    instance = shop.start("marked-task", assignee=text, groups=[text], users=[text])

    def find():
        return next(
            (it for it in view.expect(200, "GET", "tasks").json()["items"] if it["instance_key"] == instance), None
        )

    task, pages = f"tasks/{wait_for(find, seconds=60, what='The task')['key']}", f"/clusters/{cluster_id}/view/"
    assert text in view.expect(409, "POST", f"{task}/claim").text
    view.expect(400, "GET", "tasks?list={request_text}")
    view.expect(400, "POST", f"{task}/assignment", {"assignee": text})
    view.expect(200, "POST", f"{task}/release", {"expected_assignee": text})
    for path in ("tasks", "tasks/waiting", "tasks?list=all", f"tasks?add={quote(text)}", f"{task}/change"):
        assert text in customer.page(pages + path)
    customer.page(f"{pages}counts/tasks")
    assert view.submit(f"{task}/change", priority="70")
    assert view.submit(f"{task}/change", assignee=customer.api("GET", "/me")["label"])
    view.expect(200, "POST", f"{task}/claim")
    _comment_and_postpone(view, customer, pages, task, text)
    _save_views(view, customer, pages, text)
    _search_and_subscribe(view, customer, pages, text)
    view.expect(200, "POST", f"{task}/completion", {"variables": {text: text}})
    wait_for(lambda: text in customer.page(f"{pages}tasks?list=done") or None, seconds=60, what="The task's end")
    assert text in view.expect(200, "GET", task).text


def _comment_and_postpone(view, customer, pages, task, text):
    comment = {"id": view.expect(200, "POST", f"{task}/comments", {"text": text}).json()["id"]}
    view.expect(200, "PATCH", f"{task}/comments", comment | {"text": f"{text}!"})
    view.expect(204, "POST", f"{task}/comment-deletion", comment)
    assert customer.post_form(f"{pages}{task}/comments", text=text)
    view.expect(400, "PUT", f"{task}/draft", {"form_data": json.dumps({text: text})})
    view.expect(200, "PUT", f"{task}/draft", {"form_data": "{}"})
    assert text in customer.page(pages + task)
    view.expect(204, "POST", f"{task}/draft-deletion", {})
    assert customer.post_form(f"{pages}{task}/draft", discard="")
    key = task.removeprefix("tasks/")
    choice = urlencode({"key": key, "title": text, "assignee": customer.api("GET", "/me")["label"]})
    assert customer.post_form(f"{pages}task-changes", task=choice, change="postpone", until="2999-01-01", comment=text)
    view.expect(200, "POST", "task-changes", {"tasks": [{"key": key}], "follow_up_at": None, "comment": text})
    assert customer.post_form(f"{pages}tasks/next?search={quote(text)}")


def _save_views(view, customer, pages, text):
    for path, place in (("task-views", {}), ("saved-views", {"page": "jobs"})):
        assert text in customer.press(f"{pages}{path}?page=jobs", name=text[:60], query=f"search={text}")
        key = view.expect(200, "POST", path, place | {"name": text[:60], "query": text}).json()["key"]
        assert text in view.expect(200, "GET", path).text
        view.expect(204, "DELETE", f"{path}/{key}")


def _search_and_subscribe(view, customer, pages, text):
    view.expect(200, "POST", "task-columns", {"columns": [text]})
    with pytest.raises(SetupError, match="returned 422"):
        view.submit("tasks", column=f"{text}..")
    assert view.submit("tasks", column=text)
    assert text in view.expect(200, "GET", "task-options").text
    assert text in view.expect(200, "GET", f"tasks?search={quote(text)}&column=groups").text
    assert text in customer.page(f"{pages}tasks?search={quote(text)}&process={quote(text)}&due=week")
    customer.page(f"{pages}attention?search={quote(text)}")
    for path in ("task-colleagues", "task-counter", "task-mails"):
        view.expect(200, "GET", path)
    view.expect(200, "POST", "task-mails", {"is_subscribed": True})
    assert customer.post_form(f"{pages}task-mails", is_subscribed="true")
    # The clock process has then read the counter, and queued the mail.
    wait_for(lambda: "has tasks for you" in customer.page("/notifications") or None, seconds=300, what="The counter")
