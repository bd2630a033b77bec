"""The periodic work on backup stores: keys, copies, checks and cleanup."""
