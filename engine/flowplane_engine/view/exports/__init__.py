"""Passes the pages of each export's feed to its destination, at least once. The kind of export chooses both."""
