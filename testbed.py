"""Keeps the released command `python -m testbed` working. The testbed is in tools/testbed."""

import sys

from tools.testbed.__main__ import main

if __name__ == "__main__":
    sys.exit(main())
