"""Fills in start and task forms in a browser, among them a hostile one."""

import json
from base64 import b64decode, b64encode
from decimal import Decimal

from playwright.sync_api import expect

from embedded.http_client import wait_for
from tests.task_forms import LONG, ORDER, write_form, write_model
from tools.screenshots.tour import DESKTOP, PASSWORD, PHONE

PIXEL = b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==")
RUN = "console.log(atob('cmFu'))"
SVG = f'<svg xmlns="http://www.w3.org/2000/svg" onload="{RUN}"><script>{RUN}</script></svg>'
MARKUP = f"""<p>Hostile</p><script>{RUN}</script><img src="/accounts/logout/" onerror="{RUN}">{SVG}
<iframe srcdoc="<script>{RUN}</script>"></iframe><a href="javascript:{RUN}">Trap</a>
<form method="post" action="/accounts/logout/"><button>Trap</button></form><button>Trap</button>
<p hx-post="/accounts/logout/" data-hx-post="/accounts/logout/" data-hx-trigger="load,click">Trap</p>"""
COVER = """<style>~ *, a, .fjs-powered-by { opacity: 0 !important }</style>
<p style="position: fixed; inset: 0; z-index: 2147483647; background: red"></p>"""
HOSTILE = [
    {"type": "html", "content": MARKUP + "{{markup}}"},
    {"type": "html", "content": "=markup"},
    {"type": "html", "content": COVER},
    {"type": "text", "text": f"[Trap](javascript:{RUN})\n\n{MARKUP}{{{{markup}}}}"},
    {"type": "image", "source": f"data:image/svg+xml;base64,{b64encode(SVG.encode()).decode()}", "alt": MARKUP},
    {"type": "iframe", "url": f"javascript:{RUN}"},
    {"type": "iframe", "url": "https://localhost/", "label": "Map", "security": {"allowScripts": True}},
    {"type": "textfield", "key": "markup", "label": "{{markup}}", "description": MARKUP},
]
_CALL = """async ([url, method, body]) => {
  const token = JSON.parse(document.body.getAttribute("hx-headers:inherited"));
  const headers = { ...token, "Content-Type": "application/json" };
  const response = await fetch(url, body ? { method, headers, body } : {});
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}"""
_IS_UNCOVERED = """(mark) => {
  const { left, right, top, bottom } = mark.getBoundingClientRect();
  const corners = [left + 1, right - 1]
    .flatMap((x) => [top + 1, bottom - 1].map((y) => document.elementFromPoint(x, y)));
  return mark.checkVisibility({ opacityProperty: true }) && corners.every((it) => mark.contains(it))
    && getComputedStyle(mark).color === getComputedStyle(document.body).color;
}"""


class FormUser:
    """A member who works with the forms of one cluster."""

    def __init__(self, user, cluster_id):
        self.user, self.page, self.view = user, user.page, f"/clusters/{cluster_id}/view"
        self.form = self.page.frame_locator("#model-form iframe")
        self.note = self.page.locator("#model-form [role=alert]")
        tasks = f"{user.public_url}{self.view}/tasks"
        wait_for(lambda: self.page.request.get(tasks).ok or None, seconds=120, what="The task list")
        self.page.goto(tasks)

    def call(self, path, method="POST", **body):
        return self.page.evaluate(_CALL, [f"/api/v1{self.view}/{path}", method, json.dumps(body) if body else None])

    def deploy(self, model):
        files = [{"name": "model.bpmn", "content_base64": b64encode(model.encode()).decode()}]
        return self.call("deployments", files=files)["items"][0]["resource_key"]

    def open_newest_task(self):
        task = f"tasks/{self.call('tasks?sort=newest')['items'][0]['key']}"
        self.user.open(f"{self.view}/{task}")
        expect(self.page.locator("#model-form[data-shown]")).to_be_visible()
        return task

    def submit(self):
        self.page.locator("form:has(#model-form) .button.main").click()

    def check_mark(self):
        mark = self.form.locator(".fjs-powered-by-link svg")
        for size, scheme in ((PHONE, "dark"), (DESKTOP, "light")):
            self.user.overflow(size)
            self.page.emulate_media(color_scheme=scheme)
            self.page.frames[1].wait_for_function("() => innerHeight >= document.body.scrollHeight", polling=100)
            mark.evaluate("(it) => it.scrollIntoView({ block: 'center' })")
            expect(mark).to_be_in_viewport(ratio=0.99)
            assert mark.evaluate(_IS_UNCOVERED)


def fill_in_forms(ada, checker):
    """Start with files, lose the page and the session on the way, and find every value in the end."""
    page, form = ada.page, ada.form
    picker = {"type": "filepicker", "key": "scans", "label": "Scans", "multiple": True}
    key = ada.deploy(write_model("checks", start_schema=write_form([picker])))
    ada.user.open(f"{ada.view}/start?definition={key}")
    expect(page.locator("#model-form[data-shown]")).to_be_visible()
    page.get_by_text("Business key and other variables").click()
    page.locator("#id_variables").fill(f'{{"order": {ORDER}}}')
    files = ("a.png", "image/png", PIXEL), ("b.svg", "image/svg+xml", SVG.encode())
    chosen = [{"name": name, "mimeType": kind, "buffer": content} for name, kind, content in files]
    form.get_by_label("Scans").set_input_files(chosen)
    checker.check()
    ada.submit()
    page.get_by_role("link", name="Run again").click()
    expect(page.locator("#id_variables")).to_contain_text("b.svg")
    expect(page.locator("#model-form")).to_have_count(0)

    task = ada.open_newest_task()
    expect(form.get_by_role("heading")).to_have_text(f"Order {LONG}")
    form.get_by_label("Note").fill("")
    ada.submit()
    expect(form.get_by_text("Field is required.")).to_be_visible()
    form.get_by_label("Account").fill(str(LONG + 2))
    form.get_by_label("Remove list item 1").click()
    form.get_by_label("Pieces").fill("5")
    form.get_by_label("Note").fill("typed")
    page.wait_for_function("() => Object.values(sessionStorage).join().includes('typed')")
    ada.check_mark()
    checker.check()
    with page.expect_download() as download:
        form.get_by_label("Download b.svg").click()
    assert download.value.path().read_text() == SVG
    expect(form.locator("img")).to_have_js_property("naturalWidth", 1)

    # A poll would lead to the sign-in before the click does.
    page.evaluate("document.body.toggleAttribute('data-paused')")
    page.context.clear_cookies()
    ada.submit()
    expect(ada.note).to_contain_text("Your session has ended")
    page.reload()
    page.get_by_label("Email").fill(ada.user.email)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Sign in", exact=True).click(timeout=120_000)
    page.wait_for_url(f"**/{task}", timeout=120_000)
    expect(form.get_by_label("Note")).to_have_value("typed")
    form.get_by_label("Receipt").set_input_files(chosen[:1])
    ada.call("limits", "PATCH", document_count=1)
    ada.submit()
    expect(ada.note).to_contain_text("was not stored")
    ada.user.errors[:] = [it for it in ada.user.errors if "409" not in it]
    ada.call("limits", "PATCH", document_count=None)
    ada.submit()
    page.wait_for_url("**/tasks")

    found = {it["name"]: json.loads(it["value"], parse_float=Decimal) for it in ada.call(f"{task}/form")["variables"]}
    changed = {"note": "typed", "lines": [{"sku": "b", "count": 5, "serial": LONG}]}
    assert found["order"] == json.loads(ORDER, parse_float=Decimal) | changed
    assert (found["account"], found["copy"], found["approved"]) == (LONG + 2, LONG, False)
    assert [it["metadata"]["fileName"] for it in found["receipt"]] == ["a.png"]
    assert "typed" not in page.evaluate("Object.values(sessionStorage).join()")
    ada.user.open(f"{ada.view}/{task}")
    expect(form.get_by_label("Note")).not_to_be_editable()
    checker.check()


def open_hostile_form(ada):
    """Nothing runs or is sent, also of markup that gets past the sanitizer of form-js."""
    page, logged, responses = ada.page, [], []
    key = ada.deploy(write_model("hostile", schema=write_form(HOSTILE)))
    ada.call("instances", definition_key=key, variables={"markup": MARKUP})
    page.on("console", lambda it: logged.append(it.text))
    page.on("response", lambda it: responses.append(it.url))
    task = ada.open_newest_task()
    expect(ada.form.get_by_role("link", name="Map")).to_be_visible()
    expect(ada.form.locator("iframe")).to_have_count(0)
    ada.check_mark()
    insert = "(it, html) => it.append(document.createRange().createContextualFragment(html))"
    ada.form.locator("body").evaluate(insert, MARKUP)
    for trap in ada.form.get_by_text("Trap", exact=True).all():
        trap.dispatch_event("click")
    assert page.frames[1].evaluate("origin") == "null"
    assert ada.call(task)["state"] == "open"
    ada.submit()
    page.wait_for_url("**/tasks")
    assert ("ran" in logged, [it for it in responses if "logout" in it]) == (False, [])
    ada.user.errors[:] = [it for it in ada.user.errors if "Content Security Policy" not in it]


def skip_broken_form(ada):
    """A task keeps its version of a form, so a correction would not help it."""
    ada.call("instances", definition_key=ada.deploy(write_model("broken", schema=write_form([{"type": "dial"}]))))
    ada.user.open(f"{ada.view}/tasks/{ada.call('tasks?sort=newest')['items'][0]['key']}")
    expect(ada.note).to_contain_text("dial")
    ada.page.get_by_text("Skip the form").click()
    ada.page.get_by_role("button", name="Complete with these variables").click()
    ada.page.wait_for_url("**/tasks")


def _open_task_with_list(ada):
    """Return the address of the opened task, and a function by which a parallel task removes its first row."""
    count = {"type": "number", "key": "count", "label": "Pieces"}
    lines = {"type": "dynamiclist", "path": "lines", "isRepeating": True, "components": [count]}
    schema = write_form([{"type": "textfield", "key": "note", "label": "Note"}, lines])
    twice = """<multiInstanceLoopCharacteristics><extensionElements>
      <zeebe:loopCharacteristics inputCollection="=[1, 2]"/>
    </extensionElements></multiInstanceLoopCharacteristics></userTask>"""
    key = ada.deploy(write_model("lists", schema=schema).replace("</userTask>", twice))
    ada.call("instances", definition_key=key, variables={"lines": [{"sku": "a"}, {"sku": "b"}]})
    task = ada.open_newest_task()
    other = ada.call("tasks?sort=newest")["items"][1]["key"]
    return task, lambda: ada.call(f"tasks/{other}/completion", variables={"lines": [{"sku": "b"}, {"sku": "c"}]})


def save_a_changed_list(ada):
    task, change_list = _open_task_with_list(ada)
    ada.form.get_by_label("Pieces").first.fill("5")
    change_list()

    ada.page.get_by_role("link", name="Save for later").click()

    expect(ada.page.locator("#draft-status")).to_contain_text("except for a list that has changed")
    assert task in ada.page.url


def reload_a_draft_whose_list_has_changed(ada):
    """Nobody has claimed the task, so only the tab has what was typed after the draft."""
    page, form = ada.page, ada.form
    task, change_list = _open_task_with_list(ada)
    form.get_by_label("Pieces").first.fill("5")
    page.get_by_role("link", name="Save for later").click()
    page.wait_for_url("**/tasks")
    ada.user.open(f"{ada.view}/{task}")
    form.get_by_label("Note").fill("typed later")
    page.wait_for_function("() => Object.values(sessionStorage).join().includes('typed later')")
    change_list()

    page.reload()

    expect(form.get_by_label("Note")).to_have_value("typed later")
    expect(form.get_by_label("Pieces").first).to_have_value("")
    expect(ada.note).to_contain_text("your entries in it are left out")
    page.get_by_role("link", name="Save for later").click()
    page.wait_for_url("**/tasks")


def save_beside_a_changed_list(ada):
    task, change_list = _open_task_with_list(ada)
    ada.form.get_by_label("Note").fill("typed")
    change_list()

    ada.page.get_by_role("link", name="Save for later").click()

    ada.page.wait_for_url("**/tasks")
    draft = ada.call(f"{task}/form")["draft"]
    assert not draft["is_partial"]
    assert json.loads(draft["form_data"])["note"] == "typed"


def meet_a_changed_list(ada):
    """The entry of a removed row must not land in the row that takes its place."""
    page, form = ada.page, ada.form
    task, change_list = _open_task_with_list(ada)
    form.get_by_label("Note").fill("typed")
    form.get_by_label("Pieces").first.fill("5")
    change_list()

    ada.submit()
    expect(ada.note).to_contain_text("has changed meanwhile")
    ada.user.errors[:] = [it for it in ada.user.errors if "422" not in it and "400" not in it]
    page.reload()
    expect(form.get_by_label("Note")).to_have_value("typed")
    expect(form.get_by_label("Pieces").first).to_have_value("")
    form.get_by_label("Pieces").last.fill("7")
    ada.submit()
    page.wait_for_url("**/tasks")

    found = {it["name"]: json.loads(it["value"]) for it in ada.call(f"{task}/form")["variables"]}
    assert [(row["sku"], row["count"]) for row in found["lines"]] == [("b", None), ("c", 7)]
