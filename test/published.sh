#!/bin/sh
# Runs the published examples of the API unchanged against a new node, and prints the expected and the actual
# reply of each. Needs curl and jq.
#
#   ./ayder --port 1109 --data "$(mktemp -d)" &  test/published.sh
#
# PORT selects another port. Exits with the number of failed examples.
PORT=${PORT:-1109}
failed=0

# example PROMISE JQ COMMAND: the command's reply must make the jq expression true.
example() {
  command=$(printf %s "$3" | sed "s/localhost:1109/localhost:$PORT/g")
  reply=$(eval "$command" 2>/dev/null)
  if printf %s "$reply" | jq -es "$2" >/dev/null 2>&1; then verdict=ok; else verdict=BROKEN failed=$((failed + 1)); fi
  printf '%s\n  promised  %s\n  came      %.240s\n  %s\n' "$3" "$1" "$(printf %s "$reply" | tr -d '\n')" "$verdict"
}

H='Authorization: Bearer dev'

example "offset 0; the topic is made, with 8 partitions" '.[0].offset == 0 and .[0].created' \
  "curl -X POST 'localhost:1109/broker/topics/orders/produce?partition=0' -H '$H' -d '{\"item\":\"widget\"}'"
example "the record" '.[0].messages[0].value_b64 | @base64d == "{\"item\":\"widget\"}"' \
  "curl 'localhost:1109/broker/consume/orders/mygroup/0?encoding=b64' -H '$H'"
example "a topic of 4 partitions" '.[0].ok and .[0].partitions == 4' \
  "curl -X POST localhost:1109/broker/topics -H '$H' -d '{\"name\":\"events\",\"partitions\":4}'"
example "stored" '.[0].offset == 0' \
  "curl -X POST 'localhost:1109/broker/topics/events/produce?partition=0' -H '$H' -d 'first'"
example "the same topic has 8 partitions now" '.[0].ok and .[0].partitions == 8' \
  "curl -X POST localhost:1109/broker/topics -H '$H' -d '{\"name\":\"events\",\"partitions\":8}'"
example "the last record there is: 0" '.[0] == {ok: true, committed_offset: 0}' \
  "curl -X POST localhost:1109/broker/commit -H '$H' -d '{\"topic\":\"events\",\"group\":\"mygroup\",\"partition\":0,\"offset\":10}'"
example "the same with 124" '.[0] == {ok: true, committed_offset: 0}' \
  "curl -X POST localhost:1109/broker/commit -H '$H' -d '{\"topic\":\"events\",\"group\":\"mygroup\",\"partition\":0,\"offset\":124}'"
example "the next record is not skipped" '.[1].messages[0].value == "second"' \
  "curl -X POST 'localhost:1109/broker/topics/events/produce?partition=0' -H '$H' -d 'second'; curl localhost:1109/broker/consume/events/mygroup/0 -H '$H'"
example "counts what went: 2" '.[0].ok and .[0].deleted_count == 2' \
  "curl -X POST localhost:1109/broker/delete-before -H '$H' -d '{\"topic\":\"events\",\"partition\":0,\"before_offset\":100000}'"
example "rules of one partition" '.[0].ttl_applied and .[0].size_applied' \
  "curl -X POST localhost:1109/broker/retention -H '$H' -d '{\"topic\":\"events\",\"partition\":0,\"ttl_ms\":60000,\"max_bytes\":104857600}'"
example "a rule for all topics" '.[0].ok and .[0].ttl_applied' \
  "curl -X POST localhost:1109/broker/retention -H '$H' -d '{\"topic\":\"*\",\"ttl_ms\":300000}'"
example "404 not_found with expired" '.[1].error == "not_found" and .[1].expired' \
  "curl -X POST 'localhost:1109/kv/ns/k?ttl_ms=100' -H '$H' -d value; sleep 1; curl localhost:1109/kv/ns/k -H '$H'"
keyed="curl -X POST 'localhost:1109/broker/topics/payments/produce?partition=0&key=user1&idempotency_key=tx-123&timeout_ms=5000&timing=1' -H '$H' -d '{\"amount\":10}'"
example "stored, with times" '.[0].offset == 0 and .[0].duplicate == false and .[0].server_us >= 0' "$keyed"
example "a duplicate, with the first offset" '.[0].offset == 0 and .[0].duplicate' "$keyed"

# Schemas as a shell script quotes them: once more than needed. The union holds a plain 7 in one record and {"int":7} in the other.
avro=$(jq -cn '{type:"record",name:"User",fields:[{name:"uid",type:["int","string"]},{name:"name",type:"string"}]}|tojson|tojson')
proto=$(jq -cn '"syntax = \"proto3\"; message Order { int32 uid = 1; string item = 2; }"|tojson')
query=$(jq -cn --argjson avro "$avro" --argjson proto "$proto" '{
  left: {topic:"users", partition:0, offset:0, decode:{type:"avro",encoding:"json",schema_text:$avro}},
  right: {topic:"buys", partition:0, offset:0, decode:{type:"proto",encoding:"json",schema_text:$proto}},
  on: {left_key:"uid",right_key:"uid"}}')
for user in '{"uid":7,"name":"Ann"}' '{"uid":{"int":7},"name":"Bob"}'; do
  curl -s -X POST "localhost:$PORT/broker/topics/users/produce?partition=0" -H "$H" -d "$user" >/dev/null
done
curl -s -X POST "localhost:$PORT/broker/topics/buys/produce?partition=0" -H "$H" -d '{"uid":7,"item":"pen"}' >/dev/null
example "rows for both spellings of the union" '.[0].rows | length == 2' \
  "curl -X POST localhost:1109/broker/join -H '$H' -d '$query'"

echo "--- where a default is taken"
N="localhost:1109/broker/topics/notes"
example "an unknown topic is empty" '.[0].count == 0 and .[0].next_offset == 0' \
  "curl localhost:1109/broker/consume/nowhere/g/0 -H '$H'"
example "an idempotency key with another body: the first offset" '.[1].duplicate and .[1].differs and .[1].offset == 0' \
  "curl -X POST '$N/produce?partition=0&idempotency_key=a' -H '$H' -d 1; curl -X POST '$N/produce?partition=0&idempotency_key=a' -H '$H' -d 2"
example "the same key, another partition: another record" '.[0].partition == 1 and (.[0].duplicate | not)' \
  "curl -X POST '$N/produce?partition=1&idempotency_key=a' -H '$H' -d 1"
example "timeout_ms=0: the leader has it" '.[0].ok and .[0].offset == 1' \
  "curl -X POST '$N/produce?partition=0&timeout_ms=0' -H '$H' -d 3"
example "empty parameters and partition=-1 count as left out" '.[0].ok and .[1].ok and .[2].cas == 1' \
  "curl -X POST '$N/produce?partition=' -H '$H' -d 4; curl -X POST '$N/produce?partition=-1' -H '$H' -d 5; curl -X POST 'localhost:1109/kv/ns/c?cas=' -H '$H' -d 6"
example "limit above 1000, and 0" '.[0].count >= 2 and .[1].count >= 2' \
  "curl '$(echo "$N" | sed 's|topics/notes|consume/notes/g/0|')?limit=5000' -H '$H'; curl '$(echo "$N" | sed 's|topics/notes|consume/notes/g/0|')?limit=0' -H '$H'"
example "any printable group and namespace" '.[0].committed_offset == 0 and .[1].cas == 1' \
  "curl -X POST localhost:1109/broker/commit -H '$H' -d '{\"topic\":\"notes\",\"group\":\"app:prod/équipe\",\"partition\":0,\"offset\":0}'; curl -X POST localhost:1109/kv/a%40b/k -H '$H' -d 1"
example "retention without a topic: all topics" '.[0].ttl_applied' \
  "curl -X POST localhost:1109/broker/retention -H '$H' -d '{\"ttl_ms\":0}'"
example "a topic that exists is what it is; fewer partitions are not taken away" '.[0].differs == ["partitions"] and .[0].partitions == 8 and .[1].error == "topic_exists"' \
  "curl -X POST localhost:1109/broker/topics -H '$H' -d '{\"name\":\"events\",\"partitions\":2}'; curl -X POST 'localhost:1109/broker/topics?strict=1' -H '$H' -d '{\"name\":\"events\",\"partitions\":2}'"
example "a healthy node is 1" '.[0] == 1' \
  "curl localhost:1109/metrics_ha -H '$H' | sed -n 's/^ramforge_ha_state //p'"

echo "$failed broken"
exit "$failed"
