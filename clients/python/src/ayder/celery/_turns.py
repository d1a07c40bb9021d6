"""The order in which a worker's queues are served."""

from __future__ import annotations


class Turns:
    """With `round_robin`, the queue that has had the fewest tasks comes first."""

    def __init__(self, queues: list[str], strategy: str) -> None:
        self.take_turns = strategy == "round_robin" and len(queues) > 1
        self._served = dict.fromkeys(sorted(queues) if strategy == "sorted" else queues, 0)

    def __contains__(self, queue: str) -> bool:
        return queue in self._served

    def order(self) -> list[str]:
        return sorted(self._served, key=self._served.__getitem__)

    def count(self, queues: list[str]) -> None:
        """Notes a lease, by the queue of each of its tasks."""
        if not (self.take_turns and queues):
            return
        # Queues that were passed over are empty, and must not save up turns.
        floor = max(self._served[queue] for queue in queues)
        self._served = {queue: max(count, floor) for queue, count in self._served.items()}
        for queue in queues:
            # Among equals, it now comes last.
            self._served[queue] = self._served.pop(queue) + 1
