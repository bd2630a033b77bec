"""Take a cluster to another region: by a move, which loses nothing, or by a recovery from its backups."""
