"""Parts of pages in a real browser, with the console's own styles and scripts but without a server."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import pytest
from django.contrib.staticfiles import finders
from django.template import Context
from django.template.loader import get_template, render_to_string
from django.template.loader_tags import BlockNode
from playwright.sync_api import expect

from embedded.setup import CHECKOUT
from tools.screenshots.tour import browser

pytestmark = pytest.mark.browser

ADDRESS = "http://console.test/"
HEAD = "console/parts/head.html"
COUNT_LINES = """(it) => {
  const range = new Range();
  range.selectNodeContents(it);
  return new Set([...range.getClientRects()].map((box) => box.top)).size;
}"""
LONG_NAME = "Insurance claim settlement, reworked for 2027"
NOW = datetime(2027, 1, 3, tzinfo=UTC)
SAMPLE_DECISION = CHECKOUT / "engine/flowplane_engine/view/actions/manual/sample/sample-risk.dmn"


@pytest.fixture
def tab():
    with browser() as context:
        context.route("**/static/**", send_static_file)
        yield context.pages[0]


def send_static_file(route):
    route.fulfill(path=Path(finders.find(urlsplit(route.request.url).path.removeprefix("/static/"))))


def show(tab, body, *styles):
    links = "".join(f'<link rel="stylesheet" href="/static/console/{name}">' for name in styles)
    text = f"<!doctype html>{render_to_string(HEAD)}{links}<main>{body}</main>"
    tab.route(ADDRESS, lambda route: route.fulfill(body=text, content_type="text/html"))
    tab.goto(ADDRESS)
    tab.evaluate("document.fonts.ready")


def test_long_values_in_a_list_of_tasks_leave_short_ones_whole(tab):
    values = {"Amount": "2838.5", "Supplier": "Dr. Schneider & Kollegen " * 3, "Note": "x" * 80, "Lines": "y" * 80}
    columns = [{"label": label, "text": text} for label, text in values.items()]
    task = {"key": 1, "name": LONG_NAME, "columns": columns, "created_at": NOW, "due_at": NOW, "state": "open"}
    context = {"tasks": [task], "columns": list(values), "cluster_id": uuid4(), "moment": NOW + timedelta(1)}
    show(tab, render_to_string("console/workflows/tasks/rows.html", context), "tasks.css")

    for width in (1440, 768):
        tab.set_viewport_size({"width": width, "height": 900})
        assert [tab.get_by_text(it).evaluate(COUNT_LINES) for it in ("Amount", "2838.5", "Overdue")] == [1, 1, 1]
        assert tab.evaluate("document.documentElement.scrollWidth") <= width


def test_a_long_name_of_a_draft_fits_on_a_phone(tab):
    draft = {"id": uuid4(), "name": LONG_NAME * 2, "file_type": "bpmn", "size": 1, "changed_at": NOW}
    page = get_template("console/workflows/editor/drafts.html").template
    (block,) = [it for it in page.nodelist.get_nodes_by_type(BlockNode) if it.name == "page"]
    context = Context({"found": {"total": 1, "items": [draft]}})
    tab.set_viewport_size({"width": 390, "height": 900})
    with context.bind_template(page):
        show(tab, block.render(context))

    assert tab.evaluate("document.documentElement.scrollWidth") <= 390


def test_the_editor_leaves_a_label_of_one_word_whole(tab):
    names = ["Settled", "Pay?", "Manual?", "Done"]
    events = "".join(f'<endEvent id="e{at}" name="{name}"/>' for at, name in enumerate(names))
    model = f"""<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" id="d" targetNamespace="n">
      <process id="p" isExecutable="true">{events}</process></definitions>"""
    shapes = [{"id": f"e{at}", "box": {"x": 100 * at, "y": 0, "width": 36, "height": 36}} for at in range(len(names))]
    layout = render_to_string("console/workflows/editor/layout.xml", {"process_id": "p", "shapes": shapes})
    libraries = render_to_string("console/workflows/editor/libraries.html", {"draft": {"file_type": "bpmn"}})
    show(tab, f'{libraries}Edit<div id="editor-canvas" style="height: 400px"></div><div id="editor-properties"></div>')
    tab.evaluate("() => { window.connectLinks = () => {}; }")
    for name in ("dialects.js", "libraries.js"):
        tab.add_script_tag(url=f"/static/console/editor/{name}")

    opening = "([text, layout]) => editorLibraries.bpmn(text, () => {}, { id: 1, layout }).then(() => null)"
    tab.evaluate(opening, [model, layout])

    expect(tab.locator(".djs-container > svg tspan")).to_have_text(names)


def test_the_diagram_of_a_single_decision_lies_clear_of_the_files_name(tab):
    libraries = render_to_string("console/workflows/editor/libraries.html", {"draft": {"file_type": "dmn"}})
    bar = '<div id="decision-bar"><select id="decision-view"></select><label><input id="decision-id"></label></div>'
    show(tab, f'{libraries}{bar}<div id="editor-canvas" style="height: 500px"></div>')
    for name in ("dialects.js", "libraries.js"):
        tab.add_script_tag(url=f"/static/console/editor/{name}")
    tab.evaluate("(text) => editorLibraries.dmn(text, () => {}).then(() => null)", SAMPLE_DECISION.read_text())

    tab.get_by_role("button", name="View DRD").click()

    decision = tab.locator(".djs-shape").bounding_box()
    name = tab.locator(".dmn-definitions").bounding_box()
    assert decision["y"] > name["y"] + name["height"]


def test_the_editor_shows_a_long_name_and_a_readable_link_in_a_tooltip(tab):
    libraries = render_to_string("console/workflows/editor/libraries.html", {"draft": {"file_type": "bpmn"}})
    body = f"""{libraries}<div class="editor-bar"><input id="draft-name" value="{LONG_NAME}"></div>
      <div class="bio-properties-panel"><div class="bio-properties-panel-tooltip" style="display: block">
        <div class="bio-properties-panel-tooltip-content"><a href="#">Learn more.</a></div></div></div>"""
    tab.emulate_media(color_scheme="dark")
    show(tab, body, "editor/editor.css", "editor/theme.css")

    assert tab.locator("#draft-name").evaluate("(it) => it.scrollWidth <= it.clientWidth")
    text_colour = tab.locator(".bio-properties-panel-tooltip-content").evaluate("(it) => getComputedStyle(it).color")
    expect(tab.get_by_text("Learn more.")).to_have_css("color", text_colour)


@pytest.mark.parametrize(("is_cookie_lost", "written"), [(False, "Asia/Tokyo"), (True, "Europe/Berlin")])
def test_a_page_in_another_time_zone_is_loaded_once_more(tab, is_cookie_lost, written):
    tab.context.new_cdp_session(tab).send("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
    zones = []

    def answer(route):
        cookies = {} if is_cookie_lost else {it["name"]: it["value"] for it in tab.context.cookies()}
        zones.append(cookies.get("time_zone", "Europe/Berlin"))
        request = {"method": "GET", "user": {"is_authenticated": True}, "COOKIES": {"time_zone": zones[-1]}}
        head = render_to_string(HEAD, {"request": request})
        route.fulfill(body=f"{head}<h1>Load {len(zones)}</h1>", content_type="text/html")

    tab.route(ADDRESS, answer)
    tab.goto(ADDRESS, wait_until="commit")

    expect(tab.get_by_role("heading")).to_have_text("Load 2", timeout=30_000)
    tab.wait_for_load_state("networkidle")
    assert zones == ["Europe/Berlin", written]


def test_the_caption_of_a_stacked_table_keeps_its_line_on_a_phone(tab):
    show(tab, '<table class="stack"><caption>The first 10 of 19</caption><tr><td>A-1003</td></tr></table>')
    tab.set_viewport_size({"width": 390, "height": 844})

    assert tab.locator("caption").evaluate(COUNT_LINES) == 1


def test_an_actions_dialog_closes_its_menu_and_returns_the_focus_to_it(tab):
    tab.route("**/view/pause-process", lambda route: route.fulfill(body="<h1>Pause?</h1>", content_type="text/html"))
    menu = '<details class="menu"><summary>More</summary><div><a href="/view/pause-process">Pause</a></div></details>'
    show(tab, f'{menu}<script src="/static/console/action-dialogs.js"></script>')
    tab.get_by_text("More").click()
    tab.get_by_role("link", name="Pause").click()

    tab.get_by_role("button", name="Close").click()

    expect(tab.locator(".menu[open]")).to_have_count(0)
    expect(tab.get_by_text("More")).to_be_focused()
