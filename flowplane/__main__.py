"""`python -m flowplane`, which is the same as `flowplane`."""

import sys

from flowplane.command.main import main

if __name__ == "__main__":
    sys.exit(main())
