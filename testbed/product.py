"""The images of Flowplane and its evaluation databases, from Debian packages and the locked wheels.

Only tests that run Flowplane in pods need them, so a node does not import them at startup.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from embedded.errors import SetupError
from embedded.setup import CHECKOUT
from testbed import layers, oci
from testbed.build import Programs
from testbed.cache import build_cached
from testbed.oci import Image

FLOWPLANE = "localhost/flowplane:dev"
SERVERS = "localhost/trial-servers:testbed"
SUITE = "bookworm"
PACKAGES = "bash,ca-certificates,curl,postgresql-15,procps,python3,redis-server"
CODE = ("billing", "charts", "common", "config", "console", "provisioning", "tenants", "manage.py")
FRONTEND = ("node_modules/@tabler/core/dist", "node_modules/htmx.org/dist")
HOME, WHEELS = "/srv/flowplane", "/srv/wheels"
USER, SERVERS_USER = 1001, 999
ACCOUNTS = (
    f'chroot "$1" useradd --uid {USER} --user-group --no-create-home flowplane && '
    f'chroot "$1" usermod --uid {SERVERS_USER} postgres && ln -s python3 "$1/usr/bin/python"'
)
LOCK = CHECKOUT / "requirements" / "runtime.txt"


def provide(cache: Path, programs: Programs) -> list[Path]:
    """Return the archives to import, in order. A code change rebuilds only the last one.

    Raises:
        SetupError: a package, a wheel or a front-end file is unavailable.
    """
    if missing := [name for name in FRONTEND if not (CHECKOUT / name).is_dir()]:
        raise SetupError(f"{missing[0]} is missing: `make setup` fetches it.")
    base_layers = [layers.provide_debian(cache, SUITE, PACKAGES, ACCOUNTS), layers.provide_wheels(cache, LOCK, WHEELS)]
    base = layers.provide_base(cache, "product-base", base_layers)
    sources = layers.read_sources([Path(__file__), CHECKOUT / "package-lock.json", *_sources()])

    def build(folder: Path) -> None:
        _write_images(folder, base_layers, programs)

    return [
        base,
        build_cached(cache, "product-images", [bytes(base), bytes(programs.folder), *sources], build) / oci.ARCHIVE,
    ]


def _sources() -> list[Path]:
    """Return Flowplane's source files, excluding bytecode."""
    paths = [path for name in CODE for path in (CHECKOUT / name, *sorted((CHECKOUT / name).rglob("*")))]
    return [path for path in paths if path.is_file() and "__pycache__" not in path.parts]


def _write_images(folder: Path, base_layers: list[Path], programs: Programs) -> None:
    code = folder / "code"
    for path in _sources():
        target = code / path.relative_to(CHECKOUT)
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(path, target)
    layers.compile_python(code)
    frontend = [(CHECKOUT / name, f"{HOME}/{name}") for name in FRONTEND]
    helm = oci.write_layer(folder / "helm.tar", [(programs.folder / "helm", "/usr/local/bin/helm")])
    code_layer = oci.write_layer(folder / "code.tar", [(code, HOME), *frontend])
    flowplane = Image(
        FLOWPLANE,
        [*base_layers, helm, code_layer],
        command=["python", "manage.py", "help"],
        user=f"{USER}:{USER}",
        folder=HOME,
        variables={"PYTHONPATH": WHEELS, "LC_ALL": "C.UTF-8"},
    )
    servers = Image(SERVERS, base_layers[:1], command=["bash"], user=f"{SERVERS_USER}:{SERVERS_USER}")
    oci.write_archive(folder / oci.ARCHIVE, [flowplane, servers], without=base_layers)
    for layer in (helm, code_layer):
        layer.unlink()
    shutil.rmtree(code)
