"""Models an AI agent in the editor, and reads the conversation of the example's agent."""

import threading
from contextlib import contextmanager
from http.server import HTTPServer

from playwright.sync_api import expect

from embedded.http_client import wait_for
from embedded.setup import CHECKOUT
from examples.agent.chat_server import ChatHandler
from tests.e2e.application_steps import ApplicationSteps

EXAMPLE = CHECKOUT / "examples/agent"
_MARKUP = "<img src=x onerror=alert(1)> [link](javascript:alert(1))"


@contextmanager
def run_chat_server():
    """Yield the endpoint of the example's stand-in for a chat model."""
    with HTTPServer(("127.0.0.1", 0), ChatHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}/v1"
        finally:
            server.shutdown()


class AgentSteps(ApplicationSteps):
    def use_template(self):
        page = self.page
        self.open("new=bpmn")
        self.select("start")
        page.locator(".djs-context-pad [data-action=append]").click()
        self.choose("AI agent", "flowplane.agent")
        page.keyboard.press("Escape")
        page.get_by_role("textbox", name="Endpoint").fill("https://localhost/v1")
        self.save()
        self.check()
        draft = self.read_draft()
        for text in ('outputCollection="toolCallResults"', 'target="agentContext"', 'source="=agent" target="agent"'):
            assert text in draft
        assert 'source="https://localhost/v1" target="provider.openaiCompatible.endpoint"' in draft
        self.expect_problems("has no activity")

    def read_conversation(self, shop):
        page = self.page
        with run_chat_server() as url:
            for name, value in {"CHAT_URL": url, "CHAT_KEY": "example-key-1", "CHAT_MODEL": "stand-in"}.items():
                self.user.open(f"{self.view}/secrets/new?name={name}")
                page.locator("#id_value").fill(value)
                self.press("Save secret")
            shop.deploy((EXAMPLE / "refund.bpmn").read_bytes())
            key = shop.start("refund", question=f"Order 7 is broken. {_MARKUP} " + "It flickers. " * 60)
            address = f"{self.view}/instances/{key}"
            wait_for(lambda: page.request.get(self.user.public_url + address).ok, seconds=60, what="The instance")
            self.user.open(address)
            conversation = page.locator(".conversation")
            expect(conversation).to_contain_text("2 model calls", timeout=60_000)
        conversation.locator("summary").click()
        expect(conversation.locator("details .said")).to_contain_text(_MARKUP)
        expect(conversation).to_contain_text("Calls ask_clerk")
        expect(conversation.locator("img, a")).to_have_count(0)
        self.checker.check()
