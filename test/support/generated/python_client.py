"""Uses the client of openapi-python-client. Arguments: the node's URL, and a new name."""

import sys

from ayder_client import AuthenticatedClient
from ayder_client.api.groups import commit
from ayder_client.api.keys import get_key, put_key
from ayder_client.api.records import consume, produce
from ayder_client.api.topics import create_topic
from ayder_client.models import CommitRequest, CreateTopicRequest

url, name = sys.argv[1:]
client = AuthenticatedClient(url, "dev")

create_topic.sync(client=client, body=CreateTopicRequest(name=name, partitions=1))
offset = produce.sync(name, client=client, body={"price": 5}, idempotency_key="once").offset
[message] = consume.sync(name, "g", 0, client=client).messages
commit.sync(client=client, body=CommitRequest(topic=name, group="g", partition=0, offset=offset))
cas = put_key.sync(name, "k", client=client, body={"n": 1}, cas=0).cas
put_key.sync(name, "k", client=client, body={"n": 2}, cas=cas)
error = put_key.sync(name, "k", client=client, body={"n": 3}, cas=cas)
print(message.timestamp_ms, get_key.sync(name, "k", client=client).cas, error.error, message.value)
