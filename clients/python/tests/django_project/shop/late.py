"""Only a record makes the worker import this module."""

from .tasks import task


class Group:
    @task
    def triple(n):
        return 3 * n
