"""One customer's whole way in Chromium, with Stripe's client against its stand-ins.

The web server runs in this process, because the time is simulated, and no setting gives Stripe another address.
"""

import re
import threading
from contextlib import closing
from urllib.parse import urlsplit

import pytest
from django.core import mail as django_mail
from django.core.servers.basehttp import ThreadedWSGIServer, WSGIRequestHandler
from django.core.signals import request_started
from django.db import connection
from django.test import Client
from playwright.sync_api import expect

from billing.models import Payer
from config.wsgi import application
from provisioning.models import Cluster, Region
from tenants.models import Membership
from tests.billing.payments.steps import DECLINES, PAYS, list_taken
from tests.e2e.page_checks import PageChecker
from tests.factories import Person, make_user, sign_in_with_factor
from tests.provisioning.conftest import use_system_role
from tests.service.market import RULES, Market
from tools.screenshots.tour import PASSWORD, BrowserUser, browser

pytestmark = [pytest.mark.browser, pytest.mark.timeout(900)]


@pytest.fixture
def market(lasting_region, stripe, settings, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # Playwright keeps an event loop in this thread
    Region.objects.exclude(pk="pretend").delete()
    found = Market(lasting_region, None)

    def show_time(**_):
        found.show_time()

    request_started.connect(show_time)
    with ThreadedWSGIServer(("127.0.0.1", 0), WSGIRequestHandler) as server:
        server.set_app(application)
        settings.ALLOWED_HOSTS = ["127.0.0.1"]
        settings.PUBLIC_URL = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield found
        server.shutdown()
    request_started.disconnect(show_time)


class Journey:
    def __init__(self, context, market, stripe, settings):
        self.context, self.market, self.stripe, self.settings = context, market, stripe, settings
        self.page = context.pages[0]
        self.user = BrowserUser(self.page, settings.PUBLIC_URL)
        self.checker = PageChecker(self.user)

    def press(self, name, role="button"):
        self.page.locator("body").get_by_role(role, name=name, exact=True).last.click()

    def see(self, text):
        expect(self.page.locator("main")).to_contain_text(text)
        self.checker.check()

    def become_operator(self):
        client = Client()
        sign_in_with_factor(client, make_user(is_staff=True))
        name = self.settings.SESSION_COOKIE_NAME
        self.context.add_cookies([{"name": name, "value": client.cookies[name].value, "url": self.user.public_url}])

    def follow_last_mail(self):
        self.market.tick()
        self.page.goto(re.search(r"http://127\S+/\S+", django_mail.outbox[-1].body)[0])

    def enter_card(self, button, number, seconds):
        self.press(button)
        self.page.wait_for_url(f"{self.stripe.url}/**")
        self.stripe.attach_card(Payer.objects.get().customer_id, number)
        self.market.tick(seconds)
        self.user.open("/payment")

    def return_from_stripe(self, button, way):
        self.press(button)
        self.page.wait_for_url(f"{self.stripe.url}/**")
        _, session = self.stripe.sessions[self.page.url.rpartition("/")[2]]
        self.page.goto(session[way])

    def turn_rules_on(self):
        self.become_operator()
        self.user.open("/operator/")
        self.see("Anybody can sign up here")
        self.press("Offering Flowplane as a service", "link")
        self.see("nobody is ever suspended")
        self.press("Turn the rules on", "link")
        for name, value in RULES.items():
            self.page.locator(f"#id_{name}").fill(value)
        self.see("Debts and unused clusters")
        self.page.locator("[name=_save]").click()
        self.press("Add service rules")
        expect(self.page.locator("#steps")).not_to_contain_text("To do")
        self.context.clear_cookies()

    def sign_up(self):
        self.user.open("/")
        self.press("Plans, prices and seller", "link")
        self.see("€29.00 a month")
        self.press("Choose Team", "link")
        self.page.get_by_label("Email").fill(self.user.email)
        self.page.get_by_label("Password").fill(PASSWORD)
        self.page.get_by_role("checkbox").check()
        self.see("version 2041-01")
        self.press("Sign up")
        self.page.wait_for_url("**/confirm-email/")
        self.follow_last_mail()
        self.press("Confirm address")
        self.user.create_organization("Harbour Coffee")

    def buy(self):
        self.see("€29.00 instead of €0.00")
        self.page.locator("#id_street").fill("Kai 2")
        self.page.locator("#id_city").fill("Hamburg")
        self.page.locator("#id_country").select_option("DE")
        self.return_from_stripe("Continue to card", "cancel_url")
        self.see("No card was added")
        self.return_from_stripe("Add card", "success_url")
        self.see("Waiting for Stripe")
        self.stripe.attach_card(Payer.objects.get().customer_id, DECLINES)
        self.market.tick(1)
        self.see("Visa ending in 0341")
        self.press("Buy plan Team")
        expect(self.page.locator("main")).to_contain_text("Your plan is now Team.")
        assert urlsplit(self.page.url).path == "/clusters"
        self.user.open("/plan")
        self.see("accepted version 2041-01")
        self.user.open("/clusters")
        self.user.preview_cluster("tills")
        self.user.create_cluster()
        self.market.reconcile()
        with self.page.expect_response("**/view/overview*") as figures:
            self.user.open(f"/clusters/{Cluster.objects.get().pk}")
        assert figures.value.status == 200

    def look_as_operator(self):
        cookies = self.context.cookies()
        self.become_operator()
        self.user.open("/operator/provisioning/sanctioncase/")
        self.see("Debt of Harbour Coffee")
        self.user.open("/operator/revenue/?month=2041-02")
        self.see("€55.97 Doubtful")  # 29 + 672 * (0.04 + 0.10 / 730)
        self.context.add_cookies(cookies)


def test_a_visitor_buys_falls_behind_pays_and_returns_to_the_free_plan(market, stripe, settings):
    with browser() as context, closing(connection):
        # Beside Playwright's event loop, Django opens another connection.
        use_system_role()
        market.show_time()
        journey = Journey(context, market, stripe, settings)
        journey.turn_rules_on()
        journey.sign_up()
        journey.buy()
        cluster, member = Cluster.objects.get(), Membership.objects.get()

        market.run_until(Person(member.user, member.organization, member), "suspended")
        assert not market.runs(cluster)
        journey.look_as_operator()
        journey.follow_last_mail()
        journey.see("This organization is suspended")
        journey.enter_card("Replace card", PAYS, seconds=30)
        assert market.runs(cluster)
        assert 6660 in list_taken(stripe)  # February, with 19 % VAT

        journey.user.open("/plan")
        journey.press("Choose Free", "link")
        journey.press("Change to Free")
        expect(journey.page.locator("main")).to_contain_text("Your plan is now Free.")
        journey.user.open("/payment")
        journey.press("Remove card")
        expect(journey.page.locator("main")).to_contain_text("The card has yet to pay")
        market.pass_days(31)
        market.pass_days(4)
        journey.press("Remove card")
        journey.see("There is no card yet.")
        market.tick()
        assert (
            stripe.local("GET", "/v1/payment_methods", {"customer": Payer.objects.get().customer_id, "type": "card"})[
                "data"
            ]
            == []
        )
        assert journey.checker.findings == []
        assert [it for it in journey.user.errors if stripe.url not in it] == []
