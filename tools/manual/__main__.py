"""`make docs` writes the reference and builds the site. With `--check`, an outdated reference is an error."""

from __future__ import annotations

import argparse
import os
import sys

import django

from console.manual.pages import ROOT
from tools.manual.site import build_site


def main() -> None:
    """Update or check docs/reference, and build the site into build/manual/site."""
    parser = argparse.ArgumentParser(prog="python -m tools.manual", description=__doc__)
    parser.add_argument("--check", action="store_true", help="fail instead of writing the reference")
    is_check = parser.parse_args().check
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "config.settings")
    django.setup()
    from tools.manual.reference import find_outdated  # noqa: PLC0415 - it needs Django's apps

    outdated = find_outdated(ROOT)
    if is_check and outdated:
        sys.exit(f"The code no longer matches {', '.join(path.name for path in outdated)}. Run `make docs`.")
    for path, text in outdated.items():
        path.write_text(text, encoding="utf-8")
    sys.exit(build_site(ROOT, ROOT / "build" / "manual"))


if __name__ == "__main__":
    main()
