"""The searches and gets of the official clients' REST interface, as SQL on the history."""
