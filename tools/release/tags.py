"""Compare the pinned tags of images and of the workflows' actions with the newest ones."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator
from pathlib import Path

from embedded.errors import SetupError
from embedded.processes import run
from embedded.setup import CHECKOUT, Tool, find_python, provide_tools
from tools.release.pins import Pin

SKOPEO = Tool("skopeo", ("skopeo",), "lists the tags of images")
# A code name cannot be compared, but Debian's images also have the release's number as a tag.
_DEBIAN_RELEASES = {"trixie": "13"}
_VERSION = re.compile(r"\d+(?:\.\d+)*")

Reference = tuple[str, str]


def find_images() -> set[Reference]:
    """Return the name and tag of each base image, and of others' images in the charts."""
    found: set[Reference] = set()
    for containerfile in (CHECKOUT / "Containerfile", CHECKOUT / "engine/Containerfile"):
        text = containerfile.read_text()
        (suite,) = re.findall(r"^ARG SUITE=(\S+)", text, re.MULTILINE)
        for name, tag in re.findall(r"^FROM (\S+):(\S+)", text, re.MULTILINE):
            found.add((name, tag.replace("${SUITE}", _DEBIAN_RELEASES[suite] if name == "debian" else suite)))
    for values in CHECKOUT.glob("charts/*/values.yaml"):
        found.update(re.findall(r"^ +image: (?:docker\.io/)?([\w./-]+):(\S+)", values.read_text(), re.MULTILINE))
    return found


def find_actions() -> set[Reference]:
    """Return the repository and tag of each action that a workflow uses."""
    workflows = "\n".join(path.read_text() for path in CHECKOUT.glob(".github/**/*.yml"))
    return set(re.findall(r"uses: ([\w.-]+/[\w.-]+)\S*@(\S+)", workflows))


def list_image_pins(scratch: Path, registry: str = "") -> Iterator[Pin]:
    """Yield the images. `registry` goes before each name, which otherwise means Docker Hub."""
    provide_tools([SKOPEO], find_python())
    for name, tag in find_images():
        listing = run(["skopeo", "list-tags", f"docker://{registry}{name}"], purpose=f"Looking up {name}", cwd=scratch)
        yield compare_tags(name, tag, json.loads(listing)["Tags"])


def list_action_pins(scratch: Path, server: str = "https://github.com") -> Iterator[Pin]:
    """Yield the actions."""
    for name, tag in find_actions():
        argv = ["git", "ls-remote", "--tags", "--refs", f"{server}/{name}"]
        listing = run(argv, purpose=f"Looking up {name}", cwd=scratch)
        yield compare_tags(name, tag, re.findall(r"refs/tags/(\S+)", listing))


def compare_tags(name: str, pinned: str, tags: Iterable[str]) -> Pin:
    """Find the newest tag of the same variant. The tag `16` follows `16.1` by itself, so only `17` is newer.

    Raises:
        SetupError: the pinned tag has no version, or no tag can be compared with it.
    """
    version = _VERSION.search(pinned)
    if version is None:
        raise SetupError(f"The tag {pinned} of {name} has no version number.")
    prefix, _, suffix = pinned.partition(version[0])
    variant = re.compile(f"{re.escape(prefix)}({_VERSION.pattern}){re.escape(suffix)}")
    versions = [[int(part) for part in found[1].split(".")] for found in map(variant.fullmatch, tags) if found]
    if not versions:
        raise SetupError(f"{name} has no tag like {pinned}.")
    newest = max(versions)[: version[0].count(".") + 1]
    return Pin(name, pinned, f"{prefix}{'.'.join(map(str, newest))}{suffix}")
