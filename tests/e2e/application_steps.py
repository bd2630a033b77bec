"""Builds a small application in the editor, and edits the models of other products."""

import re
from base64 import b64encode
from xml.etree import ElementTree

from playwright.sync_api import expect

from tests.e2e.editor_steps import EditorSteps

NAMESPACES = {
    "Camunda 7": "http://camunda.org/schema/1.0/bpmn",
    "Operaton": "http://operaton.org/schema/1.0/bpmn",
    "CIB seven": "http://cibseven.org/schema/1.0/bpmn",
}
_OTHER_MODEL = """<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:own="{namespace}"
    xmlns:di="http://www.omg.org/spec/BPMN/20100524/DI" xmlns:dc="http://www.omg.org/spec/DD/20100524/DC" id="file">
  <process id="billing" isExecutable="true">
    <serviceTask id="bill" name="Send the bill" {settings}
  </process>
  <di:BPMNDiagram><di:BPMNPlane bpmnElement="billing">
    <di:BPMNShape bpmnElement="bill"><dc:Bounds x="200" y="100" width="100" height="80"/></di:BPMNShape>
  </di:BPMNPlane></di:BPMNDiagram>
</definitions>"""
_SETTINGS = """own:type="external" own:topic="bill" own:asyncBefore="true"><extensionElements><own:inputOutput>
<own:inputParameter name="total">${net * 2}</own:inputParameter></own:inputOutput></extensionElements></serviceTask>"""


class ApplicationSteps(EditorSteps):
    """Work that spans several models."""

    def draft_decision(self):
        self.open("new=dmn")
        self.name("Credit limit")
        self.page.locator("[data-element-id=then]").click()
        self.page.keyboard.press("Control+a")
        self.page.keyboard.type("nein")
        self.expect_problems("The decision 'Credit limit' has the result nein in rule 1")
        self.save()
        self.check()

    def draft_form(self):
        page = self.page
        self.open("new=form")
        self.name("Credit review")
        page.locator("[data-field-type=textfield]").press("Enter")
        self.press("Preview form")
        page.frame_locator("#form-preview iframe").get_by_label("Text field").fill("Granted")
        self.press("Show result")
        expect(page.locator("#form-preview pre")).to_contain_text('"Granted"')
        self.checker.check()
        page.locator("#form-preview").get_by_role("button", name="Close").click()
        self.save()
        assert '"id": "credit_review_' in self.read_draft()

    def link_and_deploy_together(self):
        page = self.page
        self.open("new=bpmn")
        self.name("Credit")
        self.select("start")
        self.append("business rule task", "append-rule-task", "Find the limit")
        self.append("user task", "append-user-task", "Review")
        page.get_by_label("Linked form").select_option(label="Credit review (draft)")
        self.press("The business rule task 'Find the limit'")
        expect(page.locator(".editor-mark.is-error")).to_have_count(1)
        self.check()
        page.get_by_label("Linked decision").select_option(label="Credit limit (draft)")
        self.expect_problems("This model has no errors. Its deployment includes these drafts")
        expect(page.locator(".editor-mark")).to_have_count(0)
        self.press("Preview deployment")
        self.press("Deploy 3 files")
        expect(page.get_by_role("link", name="Credit", exact=True)).to_be_visible()
        self.user.open(f"{self.view}/drafts")
        self.checker.check()

    def use_connectors(self):
        """The engine warns of each connector setting that it does not know or misses."""
        page = self.page
        self.open("new=bpmn")
        self.select("start")
        page.locator(".bio-properties-panel-select-template-button").click()
        page.locator(".djs-popup").get_by_text("Webhook start event").click()
        self.expect_problems("lacks the setting context")
        page.get_by_label("Path", exact=True).fill("new-credit")
        page.get_by_label("API key", exact=True).fill("open-sesame")
        self.append("REST connector", "flowplane.rest", "Ask the bank")
        page.get_by_role("textbox", name="URL").fill("https://localhost/rates")
        self.expect_problems("This model has no errors.")
        self.save()
        self.check()
        assert re.search('http-json:1".*source="https://localhost/rates" target="url"', self.read_draft(), re.DOTALL)

    def keep_dialect(self, product):
        own = f"{{{NAMESPACES[product]}}}"
        self.open_other(product, _SETTINGS)
        expect(self.page.locator("#editor-dialect")).to_have_text(f"{product} model")
        self.select("bill")
        self.page.locator("#editor-properties").get_by_text("Implementation", exact=True).click()
        self.page.get_by_label("Topic").fill("invoice")
        # The editor of Camunda 8 would give a new user task its own settings.
        self.append("user task", "append-user-task", "Check")
        self.save()
        saved = self.read_draft()
        task = ElementTree.fromstring(saved).find(".//{*}serviceTask")
        assert [task.get(own + it) for it in ("type", "topic", "asyncBefore")] == ["external", "invoice", "true"]
        assert task.find(f".//{own}inputParameter").text == "${net * 2}"
        assert set(re.findall(r"http://\w+\.org/schema/[^\"]+", saved)) == {NAMESPACES[product]}

    def keep_dialect_without_settings(self):
        self.open_other("Operaton", "/>")
        self.wait_for_editor()
        self.name("Billing")
        self.save()
        assert re.search(f'{NAMESPACES["Operaton"]}.*name="Billing"', self.read_draft(), re.DOTALL)

    def refuse_to_lose_a_setting(self):
        self.open_other("Operaton", "><extensionElements><own:novelty/></extensionElements></serviceTask>")
        expect(self.page.locator("#editor-problem")).to_contain_text("would lose own:novelty of “Send the bill”")
        expect(self.page.get_by_role("button", name="Save draft")).to_be_disabled()

    def open_other(self, product, settings):
        content = _OTHER_MODEL.format(namespace=NAMESPACES[product], settings=settings).encode()
        token = {"X-CSRFToken": next(it["value"] for it in self.page.context.cookies() if it["name"] == "csrftoken")}
        address = f"{self.user.public_url}/api/v1{self.view}/drafts/other"
        body = {"name": product, "file_type": "bpmn", "content_base64": b64encode(content).decode()}
        self.page.request.delete(address, headers=token)
        assert self.page.request.put(address, data=body, headers=token).ok
        self.user.open(f"{self.view}/editor?draft=other")

    def name(self, name):
        self.page.get_by_label("Name of the draft").fill(name)
        self.page.get_by_label("Name of the draft").blur()

    def select(self, element_id):
        self.page.locator(f".djs-container > svg [data-element-id={element_id}]").click()

    def choose(self, words, entry):
        self.page.locator(".djs-popup-search input").press_sequentially(words)
        self.page.locator(f".djs-popup [data-id*='{entry}']").first.click()

    def append(self, words, entry, label):
        self.page.locator(".djs-context-pad [data-action=append]").click()
        self.choose(words, entry)
        self.page.locator(".djs-direct-editing-content").fill(label)
        self.page.keyboard.press("Enter")

    def expect_problems(self, text):
        expect(self.page.locator("#editor-problems")).to_contain_text(text)
