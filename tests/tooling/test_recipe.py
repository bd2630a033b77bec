"""The tests read a Containerfile as a container engine would, or say which line they cannot reproduce."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from embedded.errors import SetupError
from embedded.setup import CHECKOUT
from tests.tooling.recipe import Recipe, Wheels, read_recipe

FROM = "FROM debian:bookworm-slim"
PIP = "pip install --no-deps --require-hashes --only-binary :all: --no-compile"
APT = "apt-get install --yes --no-install-recommends"


def read(tmp_path: Path, *lines: str) -> Recipe:
    path = tmp_path / "Containerfile"
    path.write_text("\n".join(lines))
    return read_recipe(path)


def test_last_stage_has_only_what_it_inherits_or_copies(tmp_path: Path) -> None:
    recipe = read(
        tmp_path,
        "ARG SUITE=trixie",
        "FROM debian:${SUITE}-slim AS system",
        'ARG PACKAGES="one two"',
        "RUN apt-get update \\",
        "    # A comment inside an instruction.",
        f"    && {APT} ${{PACKAGES}}",
        "FROM system AS build",
        f"RUN {APT} python3-pip",
        "ENV ONLY=here",
        "COPY requirements/engine.txt /tmp/",
        f"RUN {PIP} --target /opt/wheels -r /tmp/engine.txt",
        "WORKDIR /opt",
        "COPY common code/",
        "COPY LICENSE NOTICE ./",
        "COPY manage.py renamed.py",
        "FROM system",
        "COPY --from=build /opt /srv",
        'ENV A=1 B="two words"',
        'CMD ["true"]',
    )
    assert (recipe.suite, recipe.packages) == ("trixie", ["one", "two"])
    assert {str(path): content for path, content in recipe.contents.items()} == {
        "/srv/wheels": Wheels(CHECKOUT / "requirements/engine.txt"),
        "/srv/code": CHECKOUT / "common",
        "/srv/LICENSE": CHECKOUT / "LICENSE",
        "/srv/NOTICE": CHECKOUT / "NOTICE",
        "/srv/renamed.py": CHECKOUT / "manage.py",
    }
    assert recipe.image.variables == {"A": "1", "B": "two words"}
    assert (recipe.image.folder, recipe.image.command) == ("/", ["true"])


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("RUN apt-get update && useradd someone", "cannot reproduce `useradd someone`"),
        (f"RUN {APT} curl; useradd someone", "cannot reproduce"),
        ("RUN pip install requests", "cannot reproduce"),
        (f"RUN {PIP} --target /opt -r /tmp/lock.txt", "has no /tmp/lock.txt"),
        ("RUN npm ci --ignore-scripts --no-audit --no-fund", "has no /package-lock.json"),
        ("ADD LICENSE /", "cannot reproduce `ADD LICENSE /`"),
        ("COPY --chown=1 LICENSE /", "cannot reproduce"),
        ("COPY --from=another-image /bin/sh /", "cannot reproduce"),
        ("COPY missing.txt /", "there is no missing.txt"),
        ("CMD flowplane --help", "cannot reproduce"),
        ("ENV LANG C.UTF-8", "write ENV name=value"),
        ("ENV PATH=/opt:$PATH", "$PATH has no value"),
        ("LABEL suite=${OUTSIDE}", "${OUTSIDE} has no value"),
        ("ARG VERSION", "with its default"),
        ("FROM alpine", "must be based on a slim image"),
    ],
)
def test_unsupported_instruction_is_rejected_with_its_line(tmp_path: Path, line: str, message: str) -> None:
    with pytest.raises(SetupError, match=f"Containerfile:3: .*{re.escape(message)}"):
        read(tmp_path, "ARG OUTSIDE=stages", FROM, line)
