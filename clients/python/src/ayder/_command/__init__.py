"""`ayder-worker`, and what Django's `ayder_worker` shares with it."""
