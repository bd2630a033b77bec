"""The browser walk that makes the pictures of the docs. `make screenshots` stores them."""

import pytest

from tools.screenshots.tour import IMAGES_DIR, take_screenshots

pytestmark = [pytest.mark.chaos, pytest.mark.browser, pytest.mark.timeout(900)]


def test_the_walk_makes_every_picture_of_the_docs(stack, tmp_path):
    take_screenshots(stack.public_url, tmp_path, stack.machine)

    assert {path.name for path in tmp_path.iterdir()} == {path.name for path in IMAGES_DIR.glob("*.png")}
