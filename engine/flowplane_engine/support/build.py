"""Names the build that this process runs."""

from __future__ import annotations

from flowplane_engine.support import replies

# Python takes a module's library only if it was compiled for this Python, so the files alone prove nothing.
BUILD = "interpreted" if replies.__file__.endswith(".py") else "compiled"
