"""A task's page, form and files, with a real engine that decides what a task worker reads and writes."""

import json
from base64 import b64encode
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.factories import make_person, unique
from tests.provisioning.rows import make_healthy
from tests.task_forms import EMBEDDED, LONG, write_form, write_model
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine]
NOTED = {"order": {"note": "checked"}}
SCRIPT = {"Form-Script": "1"}


@pytest.fixture
def view(orders, view_engine):
    view_engine.serve(make_healthy(orders.row))
    return f"{page('cluster', orders.row.pk)}/view"


@pytest.fixture
def worker(alice):
    return make_person(alice.organization, role=Role.TASK_WORKER)


@pytest.fixture
def open_task(view, view_engine, worker):
    def start(form=EMBEDDED, *, is_native=True, deployments=((),), **variables):
        process_id, (together, *later) = unique("checks"), deployments
        model = write_model(process_id, form, assignment=f'candidateUsers="{worker.user.email}"', is_native=is_native)
        for files in ([("a.bpmn", model), *together], *later):
            view_engine.command("deployments", files=[("resources", it) for it in files])
        view_engine.start(process_id, **variables)
        return f"{view}/tasks/{view_engine.find_newest_task()}"

    return start


@pytest.mark.parametrize("is_native", [True, False])
def test_each_kind_of_form_is_shown_before_and_after_completion(
    browser, worker, open_task, is_native, django_assert_max_num_queries
):
    ann, link = browser(worker), f'formId="{(form_id := unique("form"))}"'
    versions = [[("a.form", write_form([], form_id, versionTag=it))] for it in ("together", "tagged", "newest")]
    outside = "externalReference" if is_native else "formKey"
    for form, shown in {
        link: '"versionTag": "newest"',
        f'{link} bindingType="deployment"': '"versionTag": "together"',
        f'{link} bindingType="versionTag" versionTag="tagged"': '"versionTag": "tagged"',
        EMBEDDED: '"label": "Receipt"',
        f'{outside}="https://forms.test/1"': 'href="https://forms.test/1"',
        f'{outside}="javascript:1"': '<span class="mono">javascript:1',
        "": '"o-1"',
    }.items():
        task = open_task(form, is_native=is_native, deployments=versions if link in form else [()])
        assert shown in unescape(text_of(ann, task))
        assert ann.post(task, {"form_data": json.dumps(NOTED)} if form == EMBEDDED else {}).status_code == 302
        with django_assert_max_num_queries(20):
            done = unescape(text_of(ann, task))
        assert (shown in done, "Complete task" in done) == (True, False)
    for form in ('formId="absent"', 'formKey="camunda-forms:bpmn:absent"'):
        task = open_task(form, is_native=is_native)
        assert "is not deployed" in text_of(ann, task)
        assert ann.post(task, headers=SCRIPT).json()["problem"].endswith("is not deployed.")


def test_a_worker_reads_and_writes_only_what_the_form_has(browser, api, alice, worker, open_task):
    ann, task = browser(worker), open_task(order={"id": LONG, "note": "old"}, salary="hidden-sum")
    assert "hidden-sum" not in text_of(ann, task)
    assert browser(make_person(alice.organization, role=Role.TASK_WORKER)).get(task).status_code == 404
    for wrong in ({"salary": 1}, {"order": {"id": 1}}, {"order": {"share": 1}}):
        for body in ({"variables": wrong}, {"form_data": json.dumps(wrong)}):
            assert api(worker).post(f"/api/v1{task}/completion", body, format="json").status_code == 400
    assert api(worker).get(f"/api/v1{task}").json()["assignee"] is None
    assert (
        "next" in ann.post(task, {"form_data": '{"order": {"note": "new"}, "approved": true}'}, headers=SCRIPT).json()
    )
    values = {it["name"]: json.loads(it["value"]) for it in api(worker).get(f"/api/v1{task}/form").json()["variables"]}
    assert values == {"order": {"id": LONG, "note": "new"}, "approved": True}

    plain = open_task("")
    assert "needs workflows:write" in ann.post(plain, {"variables": "a = 1"}).text
    assert "a = 1,5" in browser(alice).post(plain, {"variables": "a = 1,5"}).text
    assert browser(alice).post(plain, {"variables": f"a = {LONG}.5"}).status_code == 302
    assert f"{LONG}.5" in text_of(browser(alice), plain)


def test_a_worker_reaches_only_the_files_of_the_task(browser, api, alice, worker, view, open_task, view_engine):
    scan, other = (view_engine.command("documents", files={"file": ("ä.html", it, "text/html")}) for it in ("<b>", "2"))
    ann, task = browser(worker), open_task(scans=[scan], contract=other, **NOTED)
    files, stranger = f"{task}/documents", browser(make_person(alice.organization, role=Role.TASK_WORKER))

    def upload(session, address, content=b""):
        return session.post(address, {"file": SimpleUploadedFile("a.pdf", content)}, headers=SCRIPT)

    assert ">ä.html</a>" in text_of(ann, task)
    found = ann.get(files, {"id": scan["documentId"]})
    assert (found.content, found["Content-Type"]) == (b"<b>", "application/octet-stream")
    assert found["Content-Disposition"].startswith("attachment")
    assert ann.get(files, {"id": other["documentId"]}).status_code == 404
    assert ann.get(f"{view}/start/documents", {"id": other["documentId"]}).status_code == 403
    assert (stranger.get(files, {"id": scan["documentId"]}).status_code, upload(stranger, files).status_code) == (
        404,
        404,
    )
    assert "takes files" in upload(ann, f"{open_task('')}/documents").text
    assert "not this task" in ann.post(task, {"form_data": json.dumps({"receipt": [other]})}).text

    largest = bytes(range(160)) * 65536
    too_large = {"file_name": "a", "content_base64": b64encode(largest + b"1").decode()}
    assert "The limit is 10 MB" in api(worker).post(f"/api/v1{files}", too_large, format="json").text
    references = [upload(ann, files, it).json()["reference"] for it in (largest, b"")]
    assert ann.post(task, {"form_data": json.dumps({"receipt": references})}).status_code == 302
    assert [ann.get(files, {"id": it["documentId"]}).content for it in references] == [largest, b""]
    assert upload(ann, files).status_code == 404


def test_the_cluster_checks_the_rules_of_a_tasks_form(browser, api, alice, worker, open_task):
    task = open_task()
    ann = browser(worker)
    assert "“Note” is required" in ann.post(task).text
    wrong = {"form_data": json.dumps(NOTED | {"account": "1.234,50"})}
    for user in (ann, browser(alice)):
        assert user.post(task, wrong, headers=SCRIPT).json() == {"problem": "The field “Account” must be a number."}
    completion = f"/api/v1{task}/completion"
    assert api(worker).post(completion, wrong | {"validate_form": True}, format="json").status_code == 400
    assert api(worker).get(f"/api/v1{task}").json()["assignee"] is None
    assert api(worker).post(completion, wrong, format="json").status_code == 200


def test_the_cluster_checks_the_rules_of_a_start_form(browser, alice, view, view_engine):
    schema = write_form([{"type": "number", "key": "amount", "validate": {"max": 10}}])
    model = write_model(unique("checks"), start_schema=schema)
    (deployed,) = view_engine.command("deployments", files={"resources": ("a.bpmn", model)})["deployments"]
    start = f"{view}/start?definition={deployed['processDefinition']['processDefinitionKey']}"
    assert "must be at most 10" in browser(alice).post(start, {"form_data": '{"amount": 11}'}).text
    assert browser(alice).post(start, {"form_data": '{"amount": 10}'}).status_code == 302


@pytest.mark.parametrize("is_native", [True, False])
def test_a_workers_columns_show_only_what_each_form_uses(browser, api, alice, worker, view, open_task, is_native):
    form_id = unique("form")
    old, new = (
        [("a.form", write_form([{"type": "textfield", "key": it}], form_id))] for it in ("order.note", "salary")
    )
    variables = {"order": {"note": "<b>shown"}, "salary": "hidden-sum"}
    open_task(f'formId="{form_id}" bindingType="deployment"', is_native=is_native, deployments=[old, new], **variables)
    for form in (EMBEDDED, 'formId="absent"'):
        open_task(form, is_native=is_native, **variables)
    tasks = f"{view}/tasks?list=all&sort=newest"
    assert browser(worker).post(tasks, {"column": "a..b"}).status_code == 422
    for person in (worker, alice):
        assert browser(person).post(tasks, {"column": ["order.note", "", "salary"]}).url == tasks
    shown = text_of(browser(worker), tasks)
    assert (shown.count("<bdi>&lt;b&gt;shown</bdi>"), "hidden-sum" in shown) == (2, False)
    assert api(worker).get(f"/api/v1{view}/task-options").json()["variable_names"] == ["order", "order.note"]
    assert "hidden-sum" in text_of(browser(alice), tasks)
