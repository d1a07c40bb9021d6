// Uses the client of oapi-codegen. Arguments: the node's URL, and a new name.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
)

func must[Reply any](reply Reply, err error) Reply {
	if err != nil {
		panic(err)
	}
	return reply
}

func authorize(_ context.Context, request *http.Request) error {
	request.Header.Set("Authorization", "Bearer dev")
	return nil
}

func main() {
	name, ctx := os.Args[2], context.Background()
	client := must(NewClientWithResponses(os.Args[1], WithRequestEditorFn(authorize)))
	put := func(n int, cas int64) *PutKeyResponse {
		return must(client.PutKeyWithResponse(ctx, name, "k", &PutKeyParams{Cas: &cas}, map[string]int{"n": n}))
	}
	partitions, partition, once := int64(1), int64(0), "once"

	must(client.CreateTopicWithResponse(ctx, nil, CreateTopicRequest{Name: name, Partitions: &partitions}))
	stored := must(client.ProduceWithResponse(ctx, name, &ProduceParams{IdempotencyKey: &once}, map[string]int{"price": 5}))
	message := must(client.ConsumeWithResponse(ctx, name, "g", 0, nil)).JSON200.Messages[0]
	commit := CommitRequest{Topic: name, Group: "g", Partition: &partition, Offset: &stored.JSON200.Offset}
	must(client.CommitWithResponse(ctx, nil, commit))
	cas := put(1, 0).JSON200.Cas
	put(2, cas)
	code := put(3, cas).JSON4XX.Error
	key := must(client.GetKeyWithResponse(ctx, name, "k", nil)).JSON200
	fmt.Println(message.TimestampMs, key.Cas, code, *message.Value)
}
