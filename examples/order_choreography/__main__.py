"""`python -m examples.order_choreography`."""

import sys

from examples.order_choreography.cli import main

sys.exit(main())
