"""Each module is one fuzzer's target, and has three functions.

- `list_seeds()` returns the inputs to begin with: valid ones, and earlier findings.
- `mutate(data, mutator)` returns a similar input.
- `read(data)` gives an input to the engine. Any exception from it is a finding, and so is any error in the log.
"""

from importlib import import_module

NAMES = ("bpmn", "dmn", "cron", "searches", "http")


def load_target(name):
    return import_module(f"{__name__}.{name}")
