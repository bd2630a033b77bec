"""What every page of the console must satisfy in a real browser, and a crawler that finds the pages."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from embedded.setup import CHECKOUT
from tools.screenshots.tour import DESKTOP, PHONE, BrowserUser

AXE = CHECKOUT / "node_modules/axe-core/axe.min.js"
WIDE_SCREEN = (1920, 1080)

_RUN_AXE = """async () => {
  // The bar for selected rows floats over whichever row is at the screen's edge, until the list's end is in view.
  if (document.querySelector("#selection:not([hidden])")) scrollTo({ top: 1e6, behavior: "instant" });
  const tags = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
  const { violations } = await axe.run({ runOnly: tags, resultTypes: ["violations"], preload: false });
  return violations.flatMap((rule) => rule.nodes.map((node) => `${rule.id} at ${node.target}`));
}"""
# A refresh would replace what axe is measuring. Only frequent polls are dropped, which are soon repeated.
_HOLD_POLLS = """() => {
  const isFrequent = (it) => /every ([1-9]|10)s/.test(it.getAttribute("hx-trigger"));
  const pollers = [...document.querySelectorAll("[hx-trigger]")].filter(isFrequent);
  const isPoll = (event) => pollers.includes(event.target) && event.detail.ctx.sourceEvent.type === "every";
  const drop = (event) => isPoll(event) && event.preventDefault();
  document.addEventListener("htmx:before:request", drop);
  window.releasePolls = () => document.removeEventListener("htmx:before:request", drop);
}"""
# A filter's menu lists the user's own names, which can be longer than any of the tests'.
_ADD_LONG_OPTIONS = """() => document.querySelectorAll(".filters > select").forEach((menu) => {
  menu.add(Object.assign(new Option("A long name ".repeat(10)), { className: "long-option" }));
})"""
_REMOVE_LONG_OPTIONS = "document.querySelectorAll('.long-option').forEach((it) => it.remove())"
# A form's frame has no origin.
_ALLOW_FRAMES = "axe.configure({ allowedOrigins: ['<unsafe_all_origins>'] })"
_ID = re.compile(r"(?<=/invitations/).+|(?<=/manual/).+|(?<=/confirm-email/).+|[0-9a-f-]{36}|(?<=/)\d+(?=/|$)")


def kind_of(url: str) -> str:
    """Return a page's path with each ID replaced by a star."""
    return _ID.sub("*", urlsplit(url).path)


@dataclass
class PageChecker:
    """Collects the findings of all pages, so that one run reports them all."""

    user: BrowserUser
    findings: list[str] = field(default_factory=list)
    checked: set[str] = field(default_factory=set)

    def check(self) -> None:
        """Check that the open page fits every screen, and run axe on a phone in the dark and on a desktop by day."""
        page = self.user.page
        page.wait_for_load_state()
        kind = kind_of(page.url)
        self.checked.add(kind)
        page.evaluate(_HOLD_POLLS)
        page.evaluate(_ADD_LONG_OPTIONS)
        for frame in page.frames:
            if frame.evaluate("!window.axe"):
                # The content security policy would refuse a script element.
                frame.evaluate(f"{AXE.read_text()};\n{_ALLOW_FRAMES}")
        for size, scheme in ((WIDE_SCREEN, None), (PHONE, "dark"), (DESKTOP, "light")):
            found = ["it scrolls sideways"] if self.user.overflow(size) > 0 else []
            if scheme:
                page.emulate_media(color_scheme=scheme)
                found += page.evaluate(_RUN_AXE)
            self.findings += [f"{kind} at {size[0]} px: {finding}" for finding in found]
        page.evaluate(_REMOVE_LONG_OPTIONS)
        page.evaluate("releasePolls()")

    def crawl(self, *paths: str, follows: Callable[[str], bool] = lambda _link: True) -> None:
        """Follow the links from these pages, and check one page of each kind that has not been checked yet."""
        queue, seen = deque(paths), {kind_of(path) for path in paths}
        while queue:
            self.user.open(queue.popleft())
            if kind_of(self.user.page.url) not in self.checked:
                self.check()
            links = "a[href^='/']:not([download], [href^='/api/'])"
            for link in self.user.page.eval_on_selector_all(links, "all => all.map(a => a.getAttribute('href'))"):
                if kind_of(link) not in seen and follows(link):
                    seen.add(kind_of(link))
                    queue.append(link)
