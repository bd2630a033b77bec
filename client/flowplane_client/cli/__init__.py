"""The command `flowctl`. Results go to standard output; previews, progress and errors to standard error."""
