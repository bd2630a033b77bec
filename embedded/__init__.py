"""Embedded mode: sets up and runs the whole product on one machine, without external services.

The product never imports this package, which drives it through its public interfaces. `embedded.setup` and its imports
run on a bare Python, before the virtual environment exists.

A "home" is the state directory of one such installation (FLOWPLANE_HOME).
"""

from common.linux import require_linux

# The modules of this package cannot even be imported on Windows.
require_linux()
