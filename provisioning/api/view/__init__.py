"""The routes below a cluster's `view/`, which follow from the view's contract."""
