"""`python -m config.archive`."""

from __future__ import annotations

import sys

from config.archive.command import main

if __name__ == "__main__":
    sys.exit(main())
