"""Uses the client of openapi-python-client. Arguments: the node's URL, and a new name."""

import sys

from ayder_client import AuthenticatedClient
from ayder_client.api.groups import commit, list_all_groups
from ayder_client.api.keys import get_key, put_key
from ayder_client.api.records import consume, produce, produce_ndjson
from ayder_client.api.topics import create_topic
from ayder_client.models import CommitRequest, CreateTopicRequest, ListAllGroupsMembers
from ayder_client.types import File

url, name = sys.argv[1:]
client = AuthenticatedClient(url, "dev")

create_topic.sync(client=client, body=CreateTopicRequest(name=name, partitions=1))
offset = produce.sync(name, client=client, body={"price": 5}, idempotency_key="once").offset
[message] = consume.sync(name, "g", 0, client=client).messages
commit.sync(client=client, body=CommitRequest(topic=name, group="g", partition=0, offset=offset))
assert produce_ndjson.sync(name, client=client, body=File(b"1\n2\n")).count == 2
assert list_all_groups.sync(client=client, members=ListAllGroupsMembers("1")).groups
cas = put_key.sync(name, "k", client=client, body={"n": 1}, cas=0).cas
put_key.sync(name, "k", client=client, body={"n": 2}, cas=cas)
error = put_key.sync(name, "k", client=client, body={"n": 3}, cas=cas)
print(message.timestamp_ms, get_key.sync(name, "k", client=client).cas, error.error, message.value)
