"""The Python client of Ayder. `Ayder` blocks, and `AsyncAyder` is for asyncio."""

from ._asyncio import AsyncAyder, AsyncConsumer, AsyncRelay, AsyncWorker
from ._blocking import Ayder, Consumer, Relay, Worker
from ._consumer import Page
from ._errors import AyderError
from ._iterators import AsyncStream, Stream
from ._job import Job
from ._jobs import JobInfo, Moved
from ._keys import Entry, KeyEvent
from ._queues import QueueSettings, QueueStatus, RetainingJob
from ._records import Content, Message, Produced, Record
from ._schedules import Schedule
from ._task import DeadTask, Prepared
from ._task_handle import TaskStatus
from ._task_run import TaskRun
from ._tasks import AsyncHandle, AsyncTask, AsyncTasks, Handle, Task, Tasks
from ._topics import SqlResult, Topic
from ._transaction import Transaction, TransactionResult

__all__ = [
    "AsyncAyder",
    "AsyncConsumer",
    "AsyncHandle",
    "AsyncRelay",
    "AsyncStream",
    "AsyncTask",
    "AsyncTasks",
    "AsyncWorker",
    "Ayder",
    "AyderError",
    "Consumer",
    "Content",
    "DeadTask",
    "Entry",
    "Handle",
    "Job",
    "JobInfo",
    "KeyEvent",
    "Message",
    "Moved",
    "Page",
    "Prepared",
    "Produced",
    "QueueSettings",
    "QueueStatus",
    "Record",
    "Relay",
    "RetainingJob",
    "Schedule",
    "SqlResult",
    "Stream",
    "Task",
    "TaskRun",
    "TaskStatus",
    "Tasks",
    "Topic",
    "Transaction",
    "TransactionResult",
    "Worker",
]
