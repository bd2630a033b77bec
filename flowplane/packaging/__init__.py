"""Code that runs while the wheel is built. It is not part of the wheel."""
