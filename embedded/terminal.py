"""Progress output: live on a terminal, plain lines otherwise."""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from rich.console import Console
from rich.markup import escape
from rich.table import Table

if TYPE_CHECKING:
    from collections.abc import Iterator

    from rich.status import Status


@dataclass
class ProgressStep:
    """One step of the progress display."""

    title: str
    seconds: float = 0.0
    _status: Status | None = None

    def show_status(self, text: str) -> None:
        """Show what the step is waiting for."""
        if self._status is not None:
            self._status.update(f"{escape(self.title)} [dim]{escape(text)}[/dim]")


@dataclass
class Terminal:
    """The demo's output and its completed steps."""

    console: Console = field(default_factory=lambda: Console(highlight=False))
    steps: list[ProgressStep] = field(default_factory=list)

    @contextlib.contextmanager
    def step(self, title: str) -> Iterator[ProgressStep]:
        """Show a step while the block runs, and its duration afterwards."""
        started = time.monotonic()
        with self._spinner(title) as step:
            try:
                yield step
            except BaseException:
                self.console.print(f"[red]✗[/red] {escape(title)}")
                raise
        step.seconds = time.monotonic() - started
        self.steps.append(step)
        self.console.print(f"[green]✓[/green] {escape(title)} [dim]{step.seconds:.1f} s[/dim]")

    @contextlib.contextmanager
    def _spinner(self, title: str) -> Iterator[ProgressStep]:
        """Show a spinner next to the title on a terminal. Elsewhere, the final line is enough."""
        if not self.console.is_terminal:
            yield ProgressStep(title)
            return
        with self.console.status(escape(title)) as status:
            yield ProgressStep(title, _status=status)

    def print_line(self, text: str) -> None:
        """Print a line that may contain Rich markup."""
        self.console.print(text)

    def print_link(self, url: str) -> None:
        """Print an address in one line, so that a terminal can open it whatever its width."""
        self.console.print(url, markup=False, soft_wrap=True)

    def print_summary(self) -> None:
        """Print each step with its duration, and the total."""
        table = Table(title="Time per step", title_justify="left", box=None, show_header=False)
        table.add_column()
        table.add_column(justify="right")
        for step in self.steps:
            table.add_row(escape(step.title), f"{step.seconds:.1f} s")
        table.add_row("[bold]Total[/bold]", f"[bold]{sum(step.seconds for step in self.steps):.1f} s[/bold]")
        self.console.print(table)
