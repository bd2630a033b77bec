"""The manual's charts show what their tables say."""

import re

import pytest

from tools.manual.charts import draw_charts

PICTURE = "![Rate](images/charts/rate.svg)\n\n"
HEADER = "| engine | rate |\n|---|---|\n"


@pytest.fixture
def page(tmp_path):
    return tmp_path / "page.md"


def test_bars_are_in_proportion_to_their_values(page):
    page.write_text(f"{PICTURE}{HEADER}| fast | 1,000 |\n| slow | 500 |\n")

    (chart,) = draw_charts(page).values()

    fast, slow = re.findall(r'<rect x=.* width="(\d+)"', chart)
    assert int(fast) == 2 * int(slow)


def test_a_label_stays_text(page):
    page.write_text(f"{PICTURE}{HEADER}| `<a>` & b | 1 |\n")

    (chart,) = draw_charts(page).values()

    assert ">&lt;a&gt; &amp; b<" in chart


def test_a_chart_without_a_table_is_refused(page):
    page.write_text(f"{PICTURE}Some text.\n")

    with pytest.raises(ValueError, match="Put a table"):
        draw_charts(page)
