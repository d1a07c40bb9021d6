"""An empty task, for bench/task-workers.ts."""

import os

from ayder import Ayder

tasks = Ayder(os.environ["NODES"]).tasks(os.environ["SET"])
tasks.task(lambda name: None, name="empty")
