"""Judges many seeds, and prints the failing ones."""

import argparse
import gc
import sys
import time

from tests.simulation.cases import KINDS
from tests.simulation.judge import describe, find_violations
from tests.simulation.real_kills import measure_real_faults
from tests.simulation.run import Run

SHOWN_SEEDS = 3
GOAL = 100


def describe_goal(simulated, real):
    ratio = simulated / real
    verdict = "met" if ratio >= GOAL else f"missed by {1 - ratio / GOAL:.0%}"
    return (
        f"Faults for each CPU minute: {simulated:.0f} simulated, {real:.1f} real. {ratio:.0f}x, goal {GOAL}x: {verdict}"
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=5000, help="how many seeds to run")
    parser.add_argument("--first", type=int, default=0, help="the seed to begin with")
    parser.add_argument("--seed", type=int, help="run only this one")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--real-kills", type=int, help="compare the cost with that of this many real kills")
    arguments = parser.parse_args()
    seeds = range(arguments.first, arguments.first + arguments.seeds) if arguments.seed is None else [arguments.seed]
    # As in a node, frequent garbage collection would only waste time.
    gc.freeze()
    gc.set_threshold(50_000, 2, 2)
    faults = 0
    failed = []
    began = time.process_time()
    for seed in seeds:
        try:
            run = Run(seed, arguments.kinds)
        except Exception as error:
            error.add_note(f"The seed is {seed}.")
            raise
        faults += run.faults
        if violations := find_violations(run):
            failed.append(seed)
            print(describe(run, violations) if len(failed) <= SHOWN_SEEDS else f"Seed {seed}: {violations[0]}")
    seconds = time.process_time() - began
    print(f"{len(seeds)} seeds with {faults} faults took {seconds:.1f} s of CPU time. Failed seeds: {failed or 'none'}")
    if arguments.real_kills:
        print(describe_goal(60 * faults / seconds, measure_real_faults(arguments.real_kills)))
    return bool(failed)


if __name__ == "__main__":
    sys.exit(main())
