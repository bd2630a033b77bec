"""The process of one fuzzer. Only this module needs Atheris."""

import signal
import sys
from pathlib import Path
from random import Random

import atheris
from tests.fuzzing.findings import TooSlow, keep_finding, list_failures
from tests.fuzzing.mutator import Mutator
from tests.fuzzing.targets import load_target

MAX_INPUT_BYTES = 16_384
# Instrumented code is several times slower.
MAX_CPU_SECONDS = 5


def interrupt(*_):
    raise TooSlow


def change_bytes(data):
    return atheris.Mutate(data, len(data) + 32)


def fuzz(name, folder, seconds):
    with atheris.instrument_imports(include=["flowplane_engine", "croniter", "h11", "multipart"]):
        target = load_target(name)
        seeds = target.list_seeds()
        # The engine imports some modules only when it needs them.
        for seed in seeds:
            list_failures(target.read, seed)
    corpus = folder / "corpus"
    corpus.mkdir(exist_ok=True)
    for number, seed in enumerate(seeds):
        (corpus / f"seed-{number}").write_bytes(seed)

    def read_in_time(data):
        signal.setitimer(signal.ITIMER_VIRTUAL, MAX_CPU_SECONDS)
        try:
            target.read(data)
        finally:
            signal.setitimer(signal.ITIMER_VIRTUAL, 0)

    def try_input(data):
        for error in list_failures(read_in_time, data):
            keep_finding(folder / "findings", error, data)

    def mutate(data, max_bytes, seed):
        return target.mutate(data, Mutator(Random(seed), seeds, change_bytes))[:max_bytes]

    signal.signal(signal.SIGVTALRM, interrupt)
    options = [f"-max_total_time={seconds}", f"-max_len={MAX_INPUT_BYTES}", f"-artifact_prefix={folder}/findings/"]
    atheris.Setup([name, str(corpus), *options], try_input, custom_mutator=mutate)
    atheris.Fuzz()


if __name__ == "__main__":
    fuzz(sys.argv[1], Path(sys.argv[2]), int(sys.argv[3]))
