"""The functions, triggers and policies of this app's tables. After a change, run `make migrations NAME=...`."""
