"""The version of each part, and the check of a git tag against them."""

from __future__ import annotations

import re
from pathlib import Path

from embedded.errors import SetupError
from embedded.processes import run
from embedded.setup import CHECKOUT

FILES = {
    "flowplane": "common/__init__.py",
    "engine": "engine/flowplane_engine/__init__.py",
    "client": "client/flowplane_client/__init__.py",
    "provider": "Makefile",
}
TAG_PREFIXES = {"flowplane": "v", "engine": "engine-v", "client": "client-v"}


def read_version(part: str, checkout: Path = CHECKOUT) -> str:
    """Return the version of one of the parts in `FILES`."""
    text = (checkout / FILES[part]).read_text()
    (version,) = re.findall(r'^(?:__version__ = "|PROVIDER_VERSION := )([^"\s]+)', text, re.MULTILINE)
    return str(version)


def check_tag(tag: str, checkout: Path = CHECKOUT) -> None:
    """Check that the checkout is exactly what this tag should publish.

    Raises:
        SetupError: the tag has another version or commit, the changelog is unfinished, or files have changed.
    """

    def git(*arguments: str) -> str:
        return run(["git", *arguments], purpose="Reading the checkout's state", cwd=checkout)

    expected = [prefix + read_version(part, checkout) for part, prefix in TAG_PREFIXES.items()]
    if tag not in expected:
        raise SetupError(f"The tag {tag} matches no version in this checkout. Use one of {', '.join(expected)}.")
    if tag not in git("tag", "--points-at", "HEAD").split():
        raise SetupError(f"This commit does not have the tag {tag}. Create the tag, or check it out.")
    heading = f"## {read_version('flowplane', checkout)}"
    if heading not in (checkout / "CHANGELOG.md").read_text().splitlines():
        raise SetupError(
            f"CHANGELOG.md lacks the heading `{heading}`. Remove (unreleased) from the release's page in "
            "docs/releases, and run `make docs`."
        )
    if changes := git("status", "--porcelain"):
        raise SetupError(f"These files differ from the tag {tag}. Build it in a fresh clone.\n{changes}")
