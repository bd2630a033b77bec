"""The subcommands. They import the product only when they run, so that `--help` is quick and needs no settings."""
