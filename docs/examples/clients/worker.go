// A worker of the queue `mailer`. Build it with client.go and your own `func work(job string) error`.

package main

import "encoding/json"

func main() {
	type object = map[string]any
	post := func(path string, body object) Reply {
		body["topic"], body["group"] = "jobs", "mailer"
		data, _ := json.Marshal(body)
		reply, err := call("POST", "/broker/"+path, data)
		if err != nil {
			panic(err)
		}
		return reply
	}
	for {
		for _, job := range post("lease", object{"wait_ms": 20000}).Messages {
			if err := work(job.Value); err != nil {
				post("settle", object{"retry": []object{{"lease": job.Lease, "reason": err.Error()}}})
			} else {
				post("settle", object{"ack": []string{job.Lease}})
			}
		}
	}
}
