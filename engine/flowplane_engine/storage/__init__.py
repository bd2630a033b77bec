"""A node's data folder: its layout and versions, the log's records, snapshots, the page file, and their replay."""
