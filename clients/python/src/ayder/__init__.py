"""The Python client of Ayder. `Ayder` blocks, and `AsyncAyder` is for asyncio."""

from ._asyncio import AsyncAyder, AsyncConsumer, AsyncRelay, AsyncStreamWriter
from ._blocking import Ayder, Consumer, Relay, StreamWriter
from ._chunks import Chunk
from ._consumer import Page
from ._errors import AyderError
from ._iterators import AsyncStream, Stream
from ._job import Job
from ._jobs import JobInfo, Moved
from ._join import JoinPage
from ._keys import Entry, KeyEvent
from ._queues import QueueSettings, QueueStatus, RetainingJob
from ._records import Content, Message, Produced, Record
from ._running import AsyncWorker, Worker
from ._schedules import Schedule
from ._tasks.api import AsyncTask, AsyncTasks, Task, Tasks
from ._tasks.board import TaskInfo, TaskPage
from ._tasks.dead import TasksRetried
from ._tasks.definition import DeadTask, Prepared
from ._tasks.handle import AsyncHandle, Handle
from ._tasks.hooks import RunInfo, SendInfo
from ._tasks.outcomes import TaskStatus
from ._tasks.run import TaskRun
from ._tasks.verbs import TaskCounts
from ._topics import SqlResult, Topic
from ._transaction import Transaction, TransactionResult

__all__ = [
    "AsyncAyder",
    "AsyncConsumer",
    "AsyncHandle",
    "AsyncRelay",
    "AsyncStream",
    "AsyncStreamWriter",
    "AsyncTask",
    "AsyncTasks",
    "AsyncWorker",
    "Ayder",
    "AyderError",
    "Chunk",
    "Consumer",
    "Content",
    "DeadTask",
    "Entry",
    "Handle",
    "Job",
    "JobInfo",
    "JoinPage",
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
    "RunInfo",
    "Schedule",
    "SendInfo",
    "SqlResult",
    "Stream",
    "StreamWriter",
    "Task",
    "TaskCounts",
    "TaskInfo",
    "TaskPage",
    "TaskRun",
    "TaskStatus",
    "Tasks",
    "TasksRetried",
    "Topic",
    "Transaction",
    "TransactionResult",
    "Worker",
]
