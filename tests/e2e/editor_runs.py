"""Runs models in the editor, and opens the fields of their errors."""

import re
from base64 import b64encode

from playwright.sync_api import expect

from tests import editor_models as models
from tests.e2e.editor_steps import EditorSteps
from tests.editor_models import END, LONG, write_call, write_chain, write_job, write_step, write_timer

_MAPPINGS = """<zeebe:ioMapping><zeebe:input source="=1" target="fine"/><zeebe:input source="=1 +" target="sum"/>
  </zeebe:ioMapping>"""
# Each step's name is the field that its error is about. The last one's has words that would lead to another field.
_FAULTY = {
    "zeebe": [
        write_job("map", "map-input-1-source", "map", _MAPPINGS),
        write_call("call", "targetProcessId", ""),
        write_timer("pause", "timerEventDefinitionValue", "soon"),
        write_step("businessRuleTask", "rule", "resultVariable", '<zeebe:calledDecision decisionId="risk"/>'),
        write_step("scriptTask", "sum", "scriptExpression", '<zeebe:script expression="=1 +" resultVariable="x"/>'),
        write_job("work", "taskDefinitionType of a timer, after retries", ""),
    ],
    "camunda": [
        '<serviceTask id="work" name="externalTopic" camunda:type="external"/>',
        '<callActivity id="call" name="calledElement" calledElement=""/>',
        write_timer("pause", "timerEventDefinitionValue", "soon"),
    ],
}
_COUNT = '<zeebe:script expression="=1" resultVariable="one"/>'
_LOOP = write_chain(
    "run_loop",
    [
        models.START,
        write_job("first", "First", "first"),
        write_job("second", "Second", "second"),
        write_step("scriptTask", "count", "Count", _COUNT),
        write_step("exclusiveGateway", "again", "Again?"),
    ],
    beside='<sequenceFlow id="back" sourceRef="again" targetRef="count"/>',
)
_CALLED = write_chain("run_called", [models.START, write_job("pick", "Pick", "pick"), END])
_CALLER = write_chain(
    "run_caller",
    [
        write_step("startEvent", "start", "Asked", '<zeebe:formDefinition formId="run_start"/>'),
        write_call("call", "Fetch", "run_called"),
        write_step("exclusiveGateway", "large", "Large?"),
        write_step("intermediateCatchEvent", "open", "Open", content='<signalEventDefinition signalRef="s"/>'),
        write_step(
            "adHocSubProcess",
            "tools",
            "Tools",
            '<zeebe:taskDefinition type="agent"/>',
            write_job("search", "Search", "search"),
        ),
        write_timer("pause", "An hour", "PT1H"),
        END,
    ],
    flows={"to_open": models.write_condition("=amount > 100")},
    definitions='<signal id="s" name="opened"/>',
)


class RunSteps(EditorSteps):
    """One member's test runs."""

    def __init__(self, user, cluster_id, checker):
        super().__init__(user, cluster_id, checker)
        self.status = self.page.locator("#run-status")
        self.inputs = self.page.locator("#run-inputs > li")
        self.variables = self.page.locator("#run-variables")
        self.wait_for_view()

    def run_to_the_end(self):
        page = self.page
        self.store("run-review", "form", models.REVIEW_FORM)
        self.open_model("run-order", models.ORDER)
        self.open_run()
        self.answer("Order placed", "Start instance", "order = 1,5")
        expect(self.find_card("Order placed").get_by_role("alert")).to_contain_text("like 1234.5")
        assert "400" in self.user.errors.pop()
        self.answer("Order placed", "Start instance", f'order = "A-1"\nserial = {LONG}')
        self.expect_tokens(active=["charge"], passed=["start", "to_charge"])
        expect(page.get_by_role("heading", name="Charge <b>card</b>")).to_be_focused()
        expect(page.locator("#run-cards")).to_contain_text("The form run_review comes from its draft.")
        self.checker.check()

        self.answer("Charge <b>card</b>", "Complete job", '{"receipt": "<i>R-1</i>"}')
        form = self.find_card("Review").frame_locator("iframe")
        expect(form.get_by_label("Remark")).to_be_visible()
        self.answer("Review", "Complete task")
        expect(self.find_card("Review").get_by_role("alert")).to_have_text("Correct the marked fields.")
        form.get_by_label("Remark").fill("Fragile")
        self.checker.check()
        self.answer("Review", "Complete task")
        expect(self.find_card("Shipped")).to_contain_text("the message shipped with the key A-1")
        self.answer("Shipped", "Publish message", "parcel = P-1")
        self.answer("Two days", "Move clock to timer")

        expect(self.status).to_have_text("The instance has completed.")
        for text in (str(LONG), '"<i>R-1</i>"', '"Fragile"', '"P-1"'):
            expect(self.variables).to_contain_text(text)
        self.expect_tokens(active=[], passed=["pack", "to_end", "end"])
        assert "run_order" not in page.request.get(f"{self.user.public_url}/api/v1{self.view}/resources").text()

    def step_back_and_correct(self):
        """The inputs outlast a reload, and one that is taken back returns to its card."""
        self.page.reload()
        self.wait_for_editor()
        self.page.get_by_role("tab", name="Properties").press("ArrowRight")
        expect(self.inputs).to_have_count(5)
        for waiting in ("pause", "shipped"):
            self.press("Step back")
            self.expect_tokens(active=[waiting], passed=["review"])
        expect(self.variables).not_to_contain_text("parcel")
        expect(self.find_card("Shipped").get_by_role("textbox")).to_have_value("parcel = P-1")
        self.answer("Shipped", "Publish message", "parcel = P-2")
        self.answer("Two days", "Move clock to timer")
        expect(self.status).to_have_text("The instance has completed.")

    def insert_a_step(self):
        """The answer for the new step goes before the skipped ones, which then play again."""
        page = self.page
        clock = page.locator("#run-clock time").get_attribute("datetime")
        self.replace("pack", "service-task")
        expect(self.find_card("Error")).to_contain_text("The service task 'Pack' has no job type.")
        self.checker.check()
        self.press("Show in model")
        self.expect_field("pack", "taskDefinitionType")
        page.keyboard.type("pack")
        self.expect_tokens(active=["pack"], passed=["charge"])
        expect(self.inputs.filter(has_text="Skipped")).to_have_count(3)
        page.get_by_role("tab", name="Run").click()
        self.checker.check()
        self.answer("Pack", "Complete job", "boxes = 2")
        expect(self.status).to_have_text("The instance has completed.")
        expect(self.inputs).to_contain_text(["Order placed", "Charge", "Pack", "Review", "Shipped", "Two days"])
        expect(self.variables).to_contain_text('"P-2"')
        expect(page.locator("#run-clock time")).to_have_attribute("datetime", clock)

    def remove_a_step(self):
        """An input that nothing takes any more must not keep later answers from playing."""
        self.replace("pack", "task")
        expect(self.inputs.filter(has_text="Skipped")).to_have_count(1)
        self.press("Step back")
        self.answer("Two days", "Move clock to timer")
        expect(self.status).to_have_text("The instance has completed.")
        self.press("Remove the input for Pack")
        expect(self.inputs).to_have_count(5)

        self.press("Clear inputs")
        expect(self.status).to_have_text("The test run has not started.")
        self.answer("Order placed", "Start instance")
        self.answer("Charge <b>card</b>", "Throw DECLINED")
        self.expect_tokens(active=[], passed=["declined"])
        self.press("Close test run")
        expect(self.page.locator(".run-passed")).to_have_count(0)
        self.save()

    def answer_every_kind(self):
        page = self.page
        self.store("run-start", "form", models.write_form("run_start", "Customer", "customer"))
        self.store("run-called", "bpmn", _CALLED)
        self.open_model("run-caller", _CALLER)
        self.open_run()
        self.find_card("Asked").frame_locator("iframe").get_by_label("Customer").fill("Grace")
        self.checker.check()
        self.answer("Asked", "Start instance")
        card = self.find_card("Pick")
        expect(card).to_contain_text("In the called process run_called")
        expect(self.variables).to_contain_text('"Grace"')
        card.get_by_text("Fail, or throw an error").click()
        card.get_by_label("Error message").fill("The shelf is empty")
        self.answer("Pick", "Fail job")
        expect(card).to_contain_text("The shelf is empty")
        self.answer("Pick", "Resolve incident")
        self.answer("Pick", "Complete job")

        expect(page.locator(".run-incident[data-element-id=large]")).to_be_visible()
        self.checker.check()
        self.press("Show in model")
        self.expect_field("to_open", "conditionExpression")
        page.get_by_role("tab", name="Run").click()
        self.answer("Large?", "Resolve incident", "amount = 101")
        self.answer("Open", "Broadcast signal")
        self.find_card("Tools").get_by_label("Search").check()
        self.answer("Tools", "Complete job")
        self.answer("Search", "Complete job")
        expect(self.inputs.last).to_contain_text("Search")
        self.find_card("Tools").get_by_label("Search").uncheck()
        self.answer("Tools", "Complete job")
        self.expect_tokens(active=["pause"], passed=["tools"])

        page.locator("summary", has_text="Set variables").click()
        page.get_by_label("Variables of the instance").fill("late = true")
        self.press("Set variables")
        expect(self.variables).to_contain_text("late")
        page.get_by_text("Move the clock").click()
        page.locator("#run-cards").get_by_label("Duration").fill("61 min")
        page.locator("#run-cards").get_by_label("Duration").press("Enter")
        expect(self.status).to_have_text("The instance has completed.")

    def go_around_a_broken_draft(self):
        self.store("run-broken", "bpmn", write_chain("run_broken", [models.START, write_job("work", "Work", ""), END]))
        self.open_model(
            "run-hopeful", write_chain("run_hopeful", [models.START, write_call("c", "Call", "run_broken")])
        )
        self.page.locator("#editor-run").press("Enter")
        expect(self.status).to_contain_text("The model cannot run")
        expect(self.page.get_by_role("link", name="Open drafts")).to_be_visible()
        self.page.get_by_label("Use the drafts of called models").uncheck()
        expect(self.page.locator("#run-cards")).to_contain_text("The process run_broken is missing.")
        self.user.errors[:] = [it for it in self.user.errors if "status of 503" not in it]

    def step_out_of_a_loop(self):
        self.open_model("run-loop", _LOOP)
        self.open_run()
        self.answer("Order placed", "Start instance")
        self.answer("First", "Complete job")
        self.answer("Second", "Complete job")
        expect(self.status).to_have_text("The test run has reached a limit.", timeout=30_000)
        self.page.locator("#run-step-back").click()
        expect(self.status).to_have_text("The instance waits at Second.")

    def open_fields(self):
        for prefix, steps in _FAULTY.items():
            self.open_model(f"run-{prefix}", write_chain("run_faulty", [models.START, *steps, END], prefix=prefix))
            for step in steps:
                step_id, field = re.search(r'id="(\w+)" name="([\w-]+)', step).groups()
                self.page.locator("#editor-problems").get_by_role("button", name=field).first.click()
                self.expect_field(step_id, field)

    def store(self, draft_id, file_type, text):
        token = {"X-CSRFToken": next(it["value"] for it in self.page.context.cookies() if it["name"] == "csrftoken")}
        body = {"name": draft_id, "file_type": file_type, "content_base64": b64encode(text.encode()).decode()}
        address = f"{self.user.public_url}/api/v1{self.view}/drafts/{draft_id}"
        assert self.page.request.put(address, data=body, headers=token).ok

    def open_model(self, draft_id, text):
        self.store(draft_id, "bpmn", text)
        self.open(f"draft={draft_id}")

    def open_run(self):
        self.page.locator("#editor-run").press("Enter")
        expect(self.status).to_have_text("The test run has not started.")
        # The browser logs each attempt that comes while the cluster starts its process for test runs.
        self.user.errors[:] = [it for it in self.user.errors if "status of 503" not in it]

    def find_card(self, title):
        return self.page.locator(".run-card").filter(has=self.page.get_by_role("heading", name=title, exact=True))

    def answer(self, title, button, variables=None):
        card = self.find_card(title).filter(has=self.page.get_by_role("button", name=button))
        if variables is not None:
            card.locator("textarea").fill(variables)
        card.get_by_role("button", name=button).press("Enter")

    def replace(self, element_id, kind):
        shape = self.page.locator(f".djs-container > svg [data-element-id={element_id}]")
        if "selected" not in shape.get_attribute("class"):
            shape.click()
        self.page.locator(".djs-context-pad [data-action=replace]").click()
        self.page.locator(f".djs-popup [data-id=replace-with-{kind}]").click()
        self.page.keyboard.press("Escape")
        # The modeler's own menu calls a method that its library has deprecated.
        self.user.errors[:] = [it for it in self.user.errors if "ContextPad#getPad is deprecated" not in it]

    def expect_tokens(self, *, active, passed):
        for marker, ids in (("active", active), ("passed", passed)):
            for element_id in ids:
                expect(self.page.locator(f".djs-element.run-{marker}[data-element-id={element_id}]")).to_have_count(1)
        expect(self.page.locator(".editor-mark.is-token")).to_have_count(len(active))

    def expect_field(self, element_id, field):
        expect(self.page.locator(f".djs-element.selected[data-element-id={element_id}]")).to_have_count(1)
        expect(self.page.locator(f"[data-entry-id={field}] :focus")).to_be_in_viewport()
