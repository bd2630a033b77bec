"""Build the files of a release, and report outdated pins and advisories. See docs/develop/releasing.md."""
