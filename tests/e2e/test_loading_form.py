"""A form's page in a real browser, while the form's frame is still loading."""

import pytest
from django.contrib.staticfiles import finders
from playwright.sync_api import expect

from tools.screenshots.tour import browser

pytestmark = pytest.mark.browser

PAGE = """
<form>
  <div id="model-form"><iframe data-src="about:blank"></iframe><p role="alert" hidden><span></span><a></a></p></div>
  <button class="main">Complete task</button>
</form>"""


def test_a_click_before_the_form_has_loaded_gets_an_answer():
    with browser() as context:
        page = context.pages[0]
        page.set_content(PAGE)
        for name in ("form-drafts.js", "forms.js"):
            page.add_script_tag(path=finders.find(f"console/{name}"))

        page.get_by_role("button").click()

        expect(page.get_by_role("alert")).to_contain_text("Nothing was submitted")
