"""Install a trial as its page says. The testbed cannot pull images, so Helm also gets the names of its own."""

from __future__ import annotations

import json
import os
import secrets
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from embedded.http_client import confirmation_path, wait_for
from embedded.setup import VENV
from tests.charts.trial import commands
from tests.charts.trial.terminal import CONSOLE, WAIT_SECONDS, Terminal, is_console_served
from tests.e2e.stack import Customer
from tests.kubernetes import Kubernetes, eventually
from tools.testbed.images import EDGE
from tools.testbed.product import FLOWPLANE, SERVERS, STORE

IMAGES = {
    "image": {"tag": FLOWPLANE.partition(":")[2]},
    "edge": {"image": EDGE},
    "trial": {"postgres": {"image": SERVERS}, "redis": {"image": SERVERS}, "store": {"image": STORE}},
}


@contextmanager
def installed_trial(kubernetes: Kubernetes, helm: str, home: Path, options: str = "") -> Iterator[Terminal]:
    """Yield a terminal after the three commands. The options go to `helm install`."""
    (home / "images.json").write_text(json.dumps(IMAGES))
    with_images = f'[ "$1" = uninstall ] || set -- "$@" -f {home}/images.json\nexec {helm} "$@"'
    commands.write_programs(home, commands.IMAGE_TOOLS | {"helm": with_images})
    path = f"{home}:{VENV}/bin:{os.environ['PATH']}"
    shell = Terminal({"PATH": path, "HOME": str(home), "KUBECONFIG": str(kubernetes.kubeconfig)}, home)
    try:
        shell.run(commands.LOAD)
        shell.run(f"{commands.INSTALL.strip()} {options}")
        with subprocess.Popen(
            ["sh", "-c", commands.FORWARD], env=shell.variables, stdout=subprocess.DEVNULL, process_group=0
        ) as forward:
            try:
                assert eventually(is_console_served)
                yield shell
            finally:
                os.killpg(forward.pid, signal.SIGKILL)
    finally:
        shell.attempt(commands.REMOVE)


def sign_up() -> Customer:
    """Return a person who has signed up, and found the confirmation link in the mailbox."""
    person = Customer(CONSOLE)
    assert person.submit("/accounts/signup/", email="ada@example.org", password1=secrets.token_urlsafe(16))
    assert "Open the demo mailbox" in person.page("/accounts/confirm-email/")
    link = wait_for(lambda: confirmation_path(person.page("/mailbox")), seconds=WAIT_SECONDS, what="The mail")
    assert person.submit(link)
    person.api("POST", "/organizations", {"name": "Ada's"})
    return person
