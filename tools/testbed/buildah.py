"""Build the Containerfiles with buildah, which needs no daemon."""

from __future__ import annotations

import contextlib
import json
import os
import re
import ssl
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.processes import run
from embedded.setup import CHECKOUT, Tool
from tools.testbed.toolchain import run_go

TOOL = Tool("buildah", ("buildah",), "builds the images")
VERSION_LABEL = "org.opencontainers.image.version"
# Paths inside a build. Go reads authorities from this folder, which Debian's packages leave alone.
AUTHORITIES = "/etc/pki/tls/certs/builder.crt"
HOME = "/root"
GO_CACHES = {"GOMODCACHE": "/var/cache/go-modules", "GOCACHE": "/var/cache/go-build"}


@dataclass(frozen=True)
class Buildah:
    """buildah with a storage folder of its own, so that stand-ins never replace a user's images of the same name."""

    storage: Path
    may_pull: bool = False

    def run(self, *arguments: str | Path) -> str:
        """Run a subcommand, and return its output. Raises `SetupError`."""
        self.storage.mkdir(parents=True, exist_ok=True)
        # buildah refuses a long path for its temporary state, which a restart of the machine must also clear.
        state = Path(os.environ.get("XDG_RUNTIME_DIR", "/run"), f"flowplane-{self.storage.stat().st_ino}")
        argv: list[str | Path] = ["buildah", "--root", self.storage, "--runroot", state]
        argv += ["--storage-driver", os.environ.get("STORAGE_DRIVER", "overlay")]
        variables = {"BUILDAH_ISOLATION": "chroot", **os.environ}
        return run([*argv, *arguments], purpose=f"`buildah {arguments[0]}`", cwd=CHECKOUT, env=variables)

    def build(self, containerfile: Path, name: str) -> None:
        """Build an image from the checkout. Steps whose inputs are unchanged are not run again."""
        files = ("--file", containerfile, "--ignorefile", containerfile.with_suffix(".dockerignore"))
        pull = "--pull" if self.may_pull else "--pull-never"
        with TemporaryDirectory() as home:
            volumes = [f"--volume={volume}" for volume in _share_settings(Path(home))]
            self.run("build", "--layers", "--force-rm", *files, *volumes, pull, "--tag", name, CHECKOUT)

    @contextlib.contextmanager
    def open_container(self, image: str) -> Iterator[str]:
        """Yield the name of a working container, and remove it afterwards."""
        container = self.run("from", "--quiet", "--pull-never", image).split()[-1]
        try:
            yield container
        finally:
            self.run("rm", container)

    def write_archive(self, target: Path, names: Sequence[str]) -> None:
        """Write an uncompressed OCI archive, in which the images share their layers."""
        with TemporaryDirectory(dir=target.parent) as layout:
            for name in names:
                self.run("push", "--disable-compression", name, f"oci:{layout}:{name}")
            argv = ["tar", "--create", "--file", str(target), "oci-layout", "index.json", "blobs"]
            run(argv, purpose="Writing the images' archive", cwd=Path(layout))


def read_context(containerfile: Path) -> list[bytes]:
    """Return everything in the checkout that determines an image, as inputs for `build_cached`."""
    inputs = [containerfile.read_bytes(), Path(__file__).read_bytes()]
    for name in re.findall(r"^!(.+)", containerfile.with_suffix(".dockerignore").read_text(), re.MULTILINE):
        for path in (CHECKOUT / name, *sorted((CHECKOUT / name).rglob("*"))):
            if path.is_file() and "__pycache__" not in path.parts:
                inputs += [bytes(path.relative_to(CHECKOUT)), path.read_bytes()]
    return inputs


def _share_settings(home: Path) -> list[str]:
    """Return volumes that give a build this machine's Go caches, mirrors and authorities. No image keeps a volume."""
    machine = json.loads(run_go(home, "env", "-json", "GOPROXY", *GO_CACHES))
    volumes = [f"{home}:{HOME}"]
    for variable, target in GO_CACHES.items():
        Path(machine[variable]).mkdir(parents=True, exist_ok=True)
        volumes.append(f"{machine[variable]}:{target}")
    pip = {"index-url": os.environ.get("PIP_INDEX_URL", ""), "timeout": os.environ.get("PIP_DEFAULT_TIMEOUT", "")}
    npm = {"registry": os.environ.get("NPM_CONFIG_REGISTRY", "")}
    if authorities := ssl.get_default_verify_paths().cafile:
        volumes.append(f"{authorities}:{AUTHORITIES}:ro")
        pip["cert"] = AUTHORITIES
        npm["cafile"] = AUTHORITIES
    _write_settings(home / ".config/go/env", {**machine, **GO_CACHES})
    _write_settings(home / ".config/pip/pip.conf", pip, heading="[global]\n")
    _write_settings(home / ".npmrc", npm)
    return volumes


def _write_settings(file: Path, settings: dict[str, str], *, heading: str = "") -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(heading + "".join(f"{name}={value}\n" for name, value in settings.items() if value))
