// Uses the Go client of OpenAPI Generator. Arguments: the node's URL, and a new name.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"

	api "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func must[Reply any](reply Reply, _ *http.Response, err error) Reply {
	if err != nil {
		panic(err)
	}
	return reply
}

func main() {
	name, config := os.Args[2], api.NewConfiguration()
	config.Servers[0].URL = os.Args[1]
	client := api.NewAPIClient(config)
	ctx := context.WithValue(context.Background(), api.ContextAccessToken, "dev")
	put := func(n int, cas int64) (*api.PostKeyReply, *http.Response, error) {
		return client.KeysAPI.PutKey(ctx, name, "k").Body(map[string]int{"n": n}).Cas(cas).Execute()
	}

	topic := api.CreateTopicRequest{Name: name, Partitions: api.PtrInt64(1)}
	must(client.TopicsAPI.CreateTopic(ctx).CreateTopicRequest(topic).Execute())
	stored := must(client.RecordsAPI.Produce(ctx, name).Body(map[string]int{"price": 5}).IdempotencyKey("once").Execute())
	message := must(client.RecordsAPI.Consume(ctx, name, "g", 0).Execute()).Messages[0]
	commit := api.CommitRequest{Topic: name, Group: "g", Partition: api.PtrInt64(0), Offset: &stored.Offset}
	must(client.GroupsAPI.Commit(ctx).CommitRequest(commit).Execute())
	cas := must(put(1, 0)).GetCas()
	must(put(2, cas))
	_, _, err := put(3, cas)
	code := err.(*api.GenericOpenAPIError).Model().(api.Error).Error
	key := must(client.KeysAPI.GetKey(ctx, name, "k").Execute())
	fmt.Println(message.TimestampMs, key.Cas, code, message.GetValue())
}
