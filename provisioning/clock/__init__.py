"""The clock process: `jobs/` declares the periodic jobs, `scheduler.py` runs them, and `states.py` judges them."""
