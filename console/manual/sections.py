"""Divides a page of the manual at its headings, for the page's contents and for the search."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise

from markdown_it import MarkdownIt

from console.manual.pages import anchor_of

# A comment, an anchor, the target of a link, and the signs of links, code and emphasis.
_MARKUP = re.compile(r"<!--.*?-->|<a id=\S+></a>|\]\([^)]*\)|!?\[(?=[^\]]*\]\()|[`*]")


@dataclass(frozen=True)
class Section:
    """A heading, and the plain text up to the next heading."""

    level: int
    heading: str
    anchor: str
    paragraphs: list[str] = field(default_factory=list)


def split_sections(source: str) -> list[Section]:
    """Return one section for each heading. The anchors of repeated headings are numbered, as on GitHub."""
    # Parsing the markup within paragraphs would make the first search wait much longer.
    tokens = MarkdownIt().enable("table").disable("inline").parse(source)
    sections: list[Section] = []
    uses: Counter[str] = Counter()
    for previous, token in pairwise(tokens):
        if previous.type == "heading_open":
            anchor = anchor_of(token.content)
            suffix = f"-{uses[anchor]}" if uses[anchor] else ""
            uses[anchor] += 1
            level = int(previous.tag.removeprefix("h"))
            sections.append(Section(level, _MARKUP.sub("", token.content), anchor + suffix))
        elif sections and token.type == "inline":
            sections[-1].paragraphs.append(_MARKUP.sub("", token.content))
        elif sections and token.type == "fence":
            sections[-1].paragraphs.append(token.content)
    return sections
