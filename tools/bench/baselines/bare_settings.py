"""The product's settings with the bare views added, so that one process serves both sides."""

from __future__ import annotations

from config.settings import *  # noqa: F403 - all of them

ROOT_URLCONF = "tools.bench.baselines.bare_api"
