"""Software bills of materials (SBOMs), which Syft writes in the CycloneDX format."""

from __future__ import annotations

import json
import os
import shutil
from pathlib import Path
from tempfile import TemporaryDirectory

from embedded.errors import SetupError
from embedded.installing.conda import provide_prefix
from embedded.processes import run
from embedded.setup import CHECKOUT

SUFFIX = ".cdx.json"
# The lock files in requirements/ whose packages reach users.
SHIPPED_LOCKS = ("client", "conformance", "embedded", "engine", "log-server", "runtime")
SETTINGS = {"SYFT_CHECK_FOR_APP_UPDATE": "false", "SYFT_FILE_METADATA_SELECTION": "none"}


def write_sbom(cache: Path, source: str, target: Path, version: str, ecosystems: set[str]) -> None:
    """Write the SBOM of a source in Syft's notation, such as `dir:PATH`. Raises `SetupError`."""
    argv = [str(provide_prefix(cache, "syft") / "bin" / "syft"), "scan", source, f"--output=cyclonedx-json={target}"]
    argv += ["--source-name", target.name.removesuffix(SUFFIX), "--source-version", version]
    run(argv, purpose=f"Writing {target.name}", env={**os.environ, **SETTINGS})
    check_sbom(target, ecosystems)


def check_sbom(file: Path, ecosystems: set[str]) -> None:
    """Require packages of each ecosystem, because Syft also succeeds when it recognizes nothing."""
    components = json.loads(file.read_text()).get("components", [])
    found = {component.get("purl", "").removeprefix("pkg:").partition("/")[0] for component in components}
    if missing := ecosystems - found:
        raise SetupError(f"{file.name} is incomplete: Syft found no packages of {', '.join(sorted(missing))}.")


def write_sbom_of_locks(cache: Path, folder: Path, version: str) -> None:
    """List the wheels' locked dependencies and the console's front-end files, which carry no metadata themselves."""
    with TemporaryDirectory() as locks:
        shutil.copy(CHECKOUT / "package-lock.json", locks)
        for name in SHIPPED_LOCKS:
            # Syft recognizes a lock file by its name.
            shutil.copy(CHECKOUT / "requirements" / f"{name}.txt", Path(locks, f"{name}-requirements.txt"))
        write_sbom(cache, f"dir:{locks}", folder / f"flowplane-locks-{version}{SUFFIX}", version, {"npm", "pypi"})
