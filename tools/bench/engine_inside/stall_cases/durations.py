"""How long things take."""

from __future__ import annotations

from collections.abc import Callable
from math import exp, log
from random import Random
from statistics import NormalDist
from typing import Final, TypeAlias

# The duration at a quantile, in any unit.
Shape: TypeAlias = Callable[[float], float]

STRATA: Final = 20
TOP_QUANTILE: Final = 0.99


def draw_between(rng: Random, low: float, high: float) -> int:
    """Return a number whose order of magnitude is evenly distributed."""
    return int(exp(rng.uniform(log(low), log(high))))


def log_normal(sigma: float) -> Shape:
    """Return the usual shape of a service's or a person's times."""
    normal = NormalDist(0, sigma)
    return lambda quantile: exp(normal.inv_cdf(quantile))


def heavy_tail(alpha: float) -> Shape:
    """Return a Pareto distribution."""
    return lambda quantile: (1 - quantile) ** (-1 / alpha)


def two_humps(slow_share: float, ratio: float) -> Shape:
    """Return a shape in which a share takes `ratio` times as long as the others."""
    hump, fast_share = log_normal(0.3), 1 - slow_share
    return lambda q: hump(q / fast_share) if q < fast_share else ratio * hump(max((q - fast_share) / slow_share, 0.001))


def draw_shape(rng: Random) -> Shape:
    """Return any shape."""
    humps = two_humps(rng.uniform(0.1, 0.4), draw_between(rng, 10, 500))
    return rng.choice(
        (log_normal(rng.uniform(0.2, 0.8)), log_normal(rng.uniform(0.8, 1.5)), heavy_tail(rng.uniform(1.1, 2)), humps)
    )


class Durations:
    """Random durations up to `longest_ms`.

    The sampling is stratified, so that even a short history shows the tail. Otherwise chance would put waits into
    healthy cases that nothing in their past explains.
    """

    def __init__(self, rng: Random, longest_ms: int, shape: Shape | None = None) -> None:
        self.longest_ms = longest_ms
        self._rng = rng
        self._shape = shape or draw_shape(rng)
        self._unit = longest_ms / self._shape(TOP_QUANTILE)
        self._strata: list[int] = []

    def draw(self) -> int:
        """Return the next duration in ms."""
        if not self._strata:
            self._strata = self._rng.sample(range(STRATA), STRATA)
        quantile = (self._strata.pop() + self._rng.uniform(0.01, 1)) / STRATA * TOP_QUANTILE
        return max(int(self._unit * self._shape(quantile)), 2)
