"""`python -m examples.monitoring`."""

import sys

from examples.monitoring.cli import main

sys.exit(main())
