"""What a token can wait for besides a job: messages, signals, timers and conditions."""
