"""What a person does in place of clients and workers: starts, messages, signals, waiting steps and the sample shop."""
