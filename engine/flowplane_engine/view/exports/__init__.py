"""Passes the pages of each export's feed to its destination, at least once. Its connector chooses both."""
