"""Named tasks, on top of work queues and keys."""
