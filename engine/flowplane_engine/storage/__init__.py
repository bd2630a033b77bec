"""A node's data folder: its layout and versions, the log's records, snapshots, and their replay."""
