"""The commands of the trial's page, and stand-ins for the programs that cannot run in the tests."""

from __future__ import annotations

import re
from pathlib import Path

from embedded.setup import CHECKOUT

PAGE = (CHECKOUT / "docs/start/kubernetes.md").read_text()
LOAD, INSTALL, FORWARD, INSTALL_CLIENT, GREET, CHECK, UPGRADE, REMOVE = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
(SELF_TEST,) = re.findall(r"^kubectl .* --self-test", (CHECKOUT / "docs/admin/regions.md").read_text(), re.MULTILINE)
(CREATE_OPERATOR,) = re.findall(r"`(kubectl .* operator create .*)`", PAGE)
# An archive holds only its image's name, and a loader appends that to the file `loaded`.
IMAGE_TOOLS = {
    "docker": 'case "$1" in build) test -f "$3" ;; save) echo "$2" ;; *) exit 1 ;; esac',
    "kind": 'case "$1" in get) echo kind ;; load) cat "$5" >> "${0%/*}/loaded" ;; *) exit 1 ;; esac',
    "k3s": 'cat "$6" >> "${0%/*}/loaded"',
    "sudo": 'exec "$@"',
}


def write_programs(folder: Path, scripts: dict[str, str]) -> None:
    """Write an executable shell script for each name."""
    for name, script in scripts.items():
        (folder / name).write_text(f"#!/bin/sh\n{script}\n")
        (folder / name).chmod(0o755)
