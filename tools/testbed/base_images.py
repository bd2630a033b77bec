"""Stand-ins for the Containerfiles' base images. They are made from packages, so that a build needs no registry."""

from __future__ import annotations

from pathlib import Path

from embedded.files import digest, file_lock
from embedded.installing.conda import provide_prefix
from embedded.setup import CHECKOUT, find_python, provide_tools
from tools.testbed import layers
from tools.testbed.buildah import TOOL, Buildah
from tools.testbed.oci import SYSTEM_PATH

SUITE = "trixie"
DEBIAN = f"debian:{SUITE}-slim"
NODE = f"node:26-{SUITE}-slim"
PYTHON_VERSION = (CHECKOUT / ".python-version").read_text(encoding="ascii").strip()
PYTHON = f"python:{PYTHON_VERSION}-slim-{SUITE}"
# conda-forge's Python brings its own OpenSSL and other libraries, which Debian's programs must not find.
_PYTHON_PREFIX = Path("/usr/local/python")
# These commands give that Python the paths and the authorities that it has in the real image.
_ARRANGE_PYTHON = f"""
{_PYTHON_PREFIX}/bin/python3 -m ensurepip --default-pip
ln --symbolic {_PYTHON_PREFIX}/bin/python {_PYTHON_PREFIX}/bin/python3 {_PYTHON_PREFIX}/bin/pip /usr/local/bin/
ln --symbolic {_PYTHON_PREFIX}/lib/python{PYTHON_VERSION} /usr/local/lib/
ln --symbolic --force /etc/ssl/certs/ca-certificates.crt {_PYTHON_PREFIX}/ssl/cert.pem
"""


def provide_builder(cache: Path) -> Buildah:
    """Return a builder whose storage has the stand-ins.

    Raises:
        SetupError: a package cannot be downloaded.
    """
    provide_tools([TOOL, layers.TOOL], find_python())
    debian = layers.provide_debian(cache, SUITE, "apt")
    node = provide_prefix(cache, "nodejs")
    python = provide_prefix(cache, "python", used_at=_PYTHON_PREFIX)
    inputs = (bytes(debian), bytes(node), bytes(python), Path(__file__).read_bytes())
    folder = cache / "testbed" / f"buildah-{digest(*inputs)}"
    folder.mkdir(exist_ok=True)
    builder = Buildah(folder / "storage")
    with file_lock(folder):
        if not (folder / "ready").exists():
            _add_layer(builder, "scratch", DEBIAN, debian, "/")
            _add_layer(builder, DEBIAN, NODE, node, "/usr/local")
            _add_layer(builder, DEBIAN, PYTHON, python, str(_PYTHON_PREFIX), script=_ARRANGE_PYTHON)
            (folder / "ready").touch()
    return builder


def _add_layer(builder: Buildah, base: str, name: str, source: Path, destination: str, *, script: str = "") -> None:
    with builder.open_container(base) as container:
        builder.run("add", container, source, destination)
        builder.run("config", "--env", f"PATH={SYSTEM_PATH}", container)
        if script:
            builder.run("run", container, "--", "sh", "-ec", script)
        builder.run("commit", container, name)
