"""Edits a process, a decision and a form in the browser, deploys them, and zooms the result."""

import re
from base64 import b64decode

from playwright.sync_api import expect

from embedded.http_client import wait_for
from tools.screenshots.tour import DESKTOP, PHONE

_MARK_IS_UNCOVERED = """(mark) => {
  mark.scrollIntoView({ block: "center", behavior: "instant" });
  const { left, top, right, bottom } = mark.querySelector("svg").getBoundingClientRect();
  const corners = [left + 1, right - 1].flatMap((x) => [top + 1, bottom - 1].map((y) => [x, y]));
  return corners.every((it) => mark.contains(document.elementFromPoint(...it)));
}"""
_POSITION = "(pane) => [pane.querySelector('svg').clientWidth, pane.scrollLeft]"


class EditorSteps:
    """One member's work in the editor."""

    def __init__(self, user, cluster_id, checker):
        self.user, self.page, self.checker, self.view = user, user.page, checker, f"/clusters/{cluster_id}/view"

    def edit_process(self):
        """Neither a refused deployment nor leaving the page loses work."""
        page = self.page
        self.wait_for_view()
        self.open("new=bpmn")
        page.locator(".djs-container > svg [data-element-id=start]").click()
        page.locator(".djs-context-pad [data-action=append]").click()
        page.locator(".djs-popup-search input").press_sequentially("service task")
        page.locator(".djs-popup [data-id=append-service-task]").click()
        page.locator(".djs-direct-editing-content").fill("Wrap the gift")
        self.press("Preview deployment")
        expect(page.locator(".bpmn .is-error")).to_contain_text("Wrap the gift")
        page.get_by_role("link", name="Back to the editor").click()
        expect(page.locator("#editor-problems")).to_contain_text("The service task 'Wrap the gift'")
        page.locator(".djs-container > svg .djs-shape", has_text="Wrap the gift").click()
        page.get_by_text("Task definition").click()
        self.check()
        page.get_by_label("Name of the draft").fill("Gifts")
        page.locator("[name=taskDefinitionType]").fill("wrap")
        page.get_by_role("link", name="Drafts", exact=True).click()
        page.get_by_role("link", name="Gifts.bpmn").click()
        self.wait_for_editor()
        process_id = re.search('process id="(.+?)"', self.read_draft())[1]
        self.deploy()
        return process_id

    def edit_decision(self):
        """Neither another person's save nor the session's end loses work."""
        page = self.page
        self.open("new=dmn")
        self.check()
        page.get_by_label("ID", exact=True).fill("gift_wrap")
        self.save()
        theirs, cookies = self.find_draft_url(), page.context.cookies()
        token = {"X-CSRFToken": next(it["value"] for it in cookies if it["name"] == "csrftoken")}
        assert page.request.patch(theirs, data={"name": "Theirs"}, headers=token).ok
        page.locator("[data-element-id=then]").click()
        page.keyboard.press("Control+a")
        page.context.clear_cookies(name="sessionid")
        try:
            page.keyboard.type('"paper"')
            self.press("Preview deployment")
            expect(page.get_by_text("Your session has ended")).to_be_visible()
        finally:
            page.context.add_cookies(cookies)
        self.save()
        expect(page.get_by_text("saved as a copy")).to_be_visible()
        assert "412" in self.user.errors.pop()
        assert "paper" not in self.read_draft(theirs)
        assert re.search('id="gift_wrap".*"paper"', self.read_draft(), re.DOTALL)
        self.deploy()

    def edit_form(self):
        self.open("new=form")
        self.page.locator("[data-field-type=textfield]").press("Enter")
        self.page.locator(".fjs-element[data-field-type=textfield]").click()
        self.page.get_by_text("General", exact=True).click()
        self.page.get_by_label("Field label").fill("Größe")
        self.check()
        self.save()
        assert '"label": "Größe"' in self.read_draft()
        self.deploy()

    def zoom(self, process_id):
        page, pane = self.page, self.page.locator("#picture-pane")
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        self.user.open(f"{self.view}/processes/{process_id}")
        fitting, address = pane.evaluate(_POSITION), page.url
        self.press("Zoom in")
        pane.press("+")
        zoomed, box = pane.evaluate(_POSITION), pane.bounding_box()
        y = box["y"] + box["height"] / 2
        page.mouse.move(250, y)
        page.mouse.down()
        page.mouse.move(230, y)
        page.mouse.up()
        before = page.locator("#picture").element_handle()
        page.wait_for_function("(it) => !it.isConnected", arg=before)
        assert (pane.evaluate(_POSITION), page.url) == ([zoomed[0], zoomed[1] + 20], address)
        page.reload()
        assert pane.evaluate(_POSITION) == [zoomed[0], zoomed[1] + 20]
        pane.press("0")
        assert pane.evaluate(_POSITION) == fitting
        pane.press("f")
        assert pane.bounding_box()["height"] > 700
        touch = page.context.new_cdp_session(page)
        for kind, xs in (("Start", (170, 220)), ("Move", (150, 240)), ("Move", (120, 270)), ("End", ())):
            points = [{"x": x, "y": 150} for x in xs]
            touch.send("Input.dispatchTouchEvent", {"type": f"touch{kind}", "touchPoints": points})
        expect(page.locator(".is-full.is-zoomed")).to_be_visible()
        pane.press("Escape")
        page.wait_for_function("() => !document.fullscreenElement && !document.querySelector('.is-full')")
        page.set_viewport_size({"width": DESKTOP[0], "height": DESKTOP[1]})

    def check(self):
        """The licence demands that the mark is visible."""
        for size, scheme in ((PHONE, "dark"), (DESKTOP, "light")):
            self.user.overflow(size)
            self.page.emulate_media(color_scheme=scheme)
            mark = self.page.locator("#editor [class*=powered-by] svg").first
            expect(mark).to_have_css("background-color", "rgb(255, 255, 255)")
            assert self.page.locator("#editor [class*=powered-by]").first.evaluate(_MARK_IS_UNCOVERED), size
        self.checker.check()

    def open(self, query):
        self.user.open(f"{self.view}/editor?{query}")
        self.wait_for_editor()

    def wait_for_view(self):
        drafts = f"{self.user.public_url}/api/v1{self.view}/drafts"
        wait_for(lambda: self.page.request.get(drafts).ok or None, seconds=120, what="The view")

    def wait_for_editor(self):
        expect(self.page.locator("#editor[aria-busy=false]")).to_be_visible()

    def press(self, name):
        self.page.get_by_role("button", name=name).click()

    def save(self):
        self.press("Save draft")
        expect(self.page.locator("#draft-state")).to_have_text("Draft saved")

    def find_draft_url(self):
        return f"{self.user.public_url}/api/v1{self.view}/drafts/{self.page.url.rpartition('=')[2]}"

    def read_draft(self, url=""):
        return b64decode(self.page.request.get(url or self.find_draft_url()).json()["content_base64"]).decode()

    def deploy(self):
        self.press("Preview deployment")
        self.press("Deploy 1 file")
        expect(self.page.locator("h1")).to_contain_text("Deployed")
