package main

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"time"
)

var nodes = []string{"http://localhost:1109"} // all nodes of a cluster
var leader = nodes[0]                         // guard it if several goroutines use it
var client = &http.Client{
	Timeout:       70 * time.Second,
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

const attempts = 150

type Message struct {
	Partition, Offset int64
	Key, Value, Lease string
}

type Reply struct {
	Message   string
	LeaderURL string `json:"leader_url"`
	Messages  []Message
	Commit    map[string]int64
}

func call(method, path string, body []byte) (reply Reply, failure error) {
	for i := 0; i < attempts; i++ {
		request, err := http.NewRequest(method, leader+path, bytes.NewReader(body))
		if err != nil {
			return reply, err
		}
		request.Header.Set("Authorization", "Bearer dev")
		response, err := client.Do(request)
		if err == nil {
			reply = Reply{}
			err = json.NewDecoder(response.Body).Decode(&reply)
			response.Body.Close()
		}
		if failure = err; err == nil {
			failure = fmt.Errorf("%d: %s", response.StatusCode, reply.Message)
		}
		switch {
		case err != nil: // the request may have been carried out or not
		case response.StatusCode == 307 || response.StatusCode == 308:
			leader = reply.LeaderURL
			continue
		case response.StatusCode == 200:
			return reply, nil
		case response.StatusCode < 500 && response.StatusCode != 429:
			return reply, failure
		}
		leader = nodes[i%len(nodes)]
		time.Sleep(200 * time.Millisecond)
	}
	return reply, failure
}

func produce(topic, key string, value []byte) error {
	id := make([]byte, 16)
	rand.Read(id)
	query := url.Values{"key": {key}, "idempotency_key": {fmt.Sprintf("%x", id)}}
	_, err := call("POST", "/broker/topics/"+topic+"/produce?"+query.Encode(), value)
	return err
}

func consume(topic, group string, handle func(Message)) error {
	for {
		page, err := call("GET", "/broker/consume/"+topic+"/"+group+"?wait_ms=30000", nil)
		if err != nil {
			return err
		}
		for _, message := range page.Messages {
			handle(message)
		}
		if len(page.Messages) == 0 {
			continue
		}
		offsets, _ := json.Marshal(map[string]any{"topic": topic, "group": group, "offsets": page.Commit})
		if _, err := call("POST", "/broker/commit", offsets); err != nil {
			return err
		}
	}
}
