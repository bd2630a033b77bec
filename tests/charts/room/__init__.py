"""The room for wakes, with the real scheduler, the chart's rights and the real waker. No control plane runs."""
