"""Uses the Python client of OpenAPI Generator. Arguments: the node's URL, and a new name."""

import sys

import openapi_client as api

url, name = sys.argv[1:]
client = api.ApiClient(api.Configuration(host=url, access_token="dev"))
records, keys = api.RecordsApi(client), api.KeysApi(client)

api.TopicsApi(client).create_topic(api.CreateTopicRequest(name=name, partitions=1))
offset = records.produce(name, {"price": 5}, idempotency_key="once").offset
[message] = records.consume(name, "g", 0).messages
api.GroupsApi(client).commit(api.CommitRequest(topic=name, group="g", partition=0, offset=offset))
assert records.produce_ndjson(name, "1\n2\n").count == 2
cas = keys.put_key(name, "k", {"n": 1}, cas=0).cas
keys.put_key(name, "k", {"n": 2}, cas=cas)
try:
    keys.put_key(name, "k", {"n": 3}, cas=cas)
except api.ApiException as error:
    print(message.timestamp_ms, keys.get_key(name, "k").cas, error.data.error, message.value)
