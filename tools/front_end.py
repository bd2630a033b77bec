"""Locks the console's packages from npm, and collects the licences of what they bundle. `make lock` runs it.

The console serves prebuilt bundles, which already contain their dependencies. So the lock leaves those out, and
`npm ci` fetches one archive for each line of package.json.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import tempfile
from collections import defaultdict
from pathlib import Path

from embedded.setup import CHECKOUT

LICENCES = CHECKOUT / "console" / "BUNDLED-LICENSES"
# The editors' style sheets embed these typefaces without depending on them.
_EMBEDDED = ("bpmn-font", "dmn-font")
_LOCKED = ("version", "integrity", "dev", "license")
_RESTRICTED = re.compile(r"non-?production|non-?commercial|Camunda License\b", re.IGNORECASE)


def main() -> None:
    """Install the whole tree into a temporary folder, and write both files."""
    manifest = json.loads((CHECKOUT / "package.json").read_text(encoding="utf-8"))
    with tempfile.TemporaryDirectory() as folder:
        for name in ("package.json", ".npmrc"):
            shutil.copy(CHECKOUT / name, folder)
        argv = ["npm", "install", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund", *_EMBEDDED]
        subprocess.run(argv, cwd=folder, check=True)
        lock = json.loads(Path(folder, "package-lock.json").read_text(encoding="utf-8"))
        tree = lock["packages"]
        licences = _collect_licences([Path(folder, path) for path, it in tree.items() if path and not it.get("dev")])
    paths = sorted(f"node_modules/{name}" for name in (*manifest["dependencies"], *manifest["devDependencies"]))
    lock["packages"] = {"": tree[""] | {"dependencies": manifest["dependencies"]}}
    lock["packages"] |= {path: {key: tree[path][key] for key in _LOCKED if key in tree[path]} for path in paths}
    (CHECKOUT / "package-lock.json").write_text(json.dumps(lock, indent=2) + "\n", encoding="utf-8")
    packages = "".join(f"  {name} {version}\n" for name, version in manifest["dependencies"].items())
    heading = f"The licences of these packages, and of all that their bundles may contain:\n\n{packages}"
    LICENCES.write_text(heading + licences, encoding="utf-8")


def _collect_licences(packages: list[Path]) -> str:
    names_by_text = defaultdict(set)
    for package in packages:
        manifest = json.loads((package / "package.json").read_text(encoding="utf-8"))
        files = [it for it in sorted(package.iterdir()) if re.search("licen[sc]e|notice", it.name, re.IGNORECASE)]
        texts = [it.read_text(encoding="utf-8").strip() for it in files]
        for text in texts or [f"Declared without a licence file: {manifest.get('license') or _read_readme(package)}"]:
            if _RESTRICTED.search(text):
                raise SystemExit(f"The licence of {manifest['name']} restricts its use. Nothing was changed.")
            names_by_text[text].add(manifest["name"])
    return "".join(f"\n{'=' * 80}\n{', '.join(sorted(names))}\n\n{text}\n" for text, names in names_by_text.items())


def _read_readme(package: Path) -> str:
    for file in package.glob("[Rr][Ee][Aa][Dd]*"):
        if text := file.read_text(encoding="utf-8").partition("# License")[2].strip():
            return text
    raise SystemExit(f"{package.name} has no licence. Nothing was changed.")


if __name__ == "__main__":
    main()
