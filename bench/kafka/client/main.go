// One run of a load against a Kafka broker, with franz-go. It prepares its values and connections, prints "ready", and
// waits for the end of its input. Then it runs, and prints its figures as JSON. Any error ends it with status 1.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	partitions = 8
	// More than a compressor's window, so that it gains nothing from the repetition of values.
	poolBytes = 24 << 20
)

var (
	address    = flag.String("address", "", "host and port of the broker")
	topic      = flag.String("topic", "", "every load but read creates it")
	valueBytes = flag.Int("bytes", 100, "size of a value")
	isZstd     = flag.Bool("zstd", false, "the producer compresses")
	clients    = flag.Int("clients", 1, "for read and singles")
	records    = flag.Int("records", 0, "for write, read and follow")
	seconds    = flag.Float64("seconds", 0, "for singles and follow")

	ctx = context.Background()
)

// A load prepares itself, and returns the part that is timed.
var loads = map[string]func(*tally) func(){"write": write, "read": read, "singles": singles, "follow": follow}

// What the clients of a run have seen.
type tally struct {
	records, fetchedBytes atomic.Int64
	mutex                 sync.Mutex
	latencies             []time.Duration
}

func (t *tally) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	t.fetchedBytes.Add(int64(bytes))
}

func (t *tally) arrived(since time.Time) {
	latency := time.Since(since)
	t.records.Add(1)
	t.mutex.Lock()
	defer t.mutex.Unlock()
	t.latencies = append(t.latencies, latency)
}

func (t *tally) percentileMs(percent int) float64 {
	if len(t.latencies) == 0 {
		return 0
	}
	slices.Sort(t.latencies)
	return t.latencies[len(t.latencies)*percent/100].Seconds() * 1000
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func checkReply(_ *kgo.Record, err error) { check(err) }

// Returns the values by their number: pieces of one text of JSON events.
func events() func(int) []byte {
	random := rand.New(rand.NewPCG(1, 2))
	types := []string{"order_placed", "order_paid", "parcel_sent", "refund", "review"}
	text := make([]byte, 0, poolBytes+200)
	for len(text) < poolBytes {
		text = fmt.Appendf(text, `{"type":%q,"customer":%d,"cents":%d,"region":"eu-west","sku":"item-%d","gift":false}`+"\n",
			types[random.IntN(len(types))], random.IntN(1_000_000), random.IntN(10_000), random.IntN(500))
	}
	size := *valueBytes
	return func(number int) []byte { return text[number%(poolBytes/size)*size:][:size] }
}

// The defaults of franz-go are acks=all and an idempotent producer.
func newClient(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(*address), kgo.DisableClientMetrics())...)
	check(err)
	return client
}

func createTopic() {
	_, err := kadm.NewClient(newClient()).CreateTopic(ctx, partitions, 1, nil, *topic)
	check(err)
}

// Returns a producer that has written one empty record, and so has its connection, its metadata and its producer id.
func newWriter(options ...kgo.Opt) *kgo.Client {
	codec := kgo.NoCompression()
	if *isZstd {
		codec = kgo.ZstdCompression()
	}
	// A partition of a new topic may refuse the first write, after which the client would wait seconds for new metadata.
	client := newClient(append(options, kgo.DefaultProduceTopic(*topic), kgo.ProducerBatchCompression(codec),
		kgo.MetadataMinAge(50*time.Millisecond))...)
	check(client.ProduceSync(ctx, &kgo.Record{}).FirstErr())
	return client
}

// Returns a paused consumer that has its metadata.
func newReader(t *tally) *kgo.Client {
	client := newClient(kgo.WithHooks(t))
	client.PauseFetchTopics(*topic)
	client.AddConsumeTopics(*topic)
	for {
		if leader, _, _ := client.PartitionLeader(*topic, 0); leader >= 0 {
			return client
		}
		time.Sleep(time.Millisecond)
	}
}

// Hands over the records that the load has written, without those of `newWriter`.
func consume(client *kgo.Client, take func(*kgo.Record)) {
	client.ResumeFetchTopics(*topic)
	for left := *records; left > 0; {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			if len(record.Value) == *valueBytes {
				left--
				take(record)
			}
		})
	}
}

func onAllClients(job func(number int)) {
	var group sync.WaitGroup
	for number := range *clients {
		group.Go(func() { job(number) })
	}
	group.Wait()
}

// One producer writes batches as fast as the broker takes them.
func write(t *tally) func() {
	createTopic()
	value := events()
	client := newWriter(kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedBytes(32<<20),
		kgo.MaxBufferedRecords(200_000), kgo.BrokerMaxWriteBytes(8<<20))
	return func() {
		for number := range *records {
			client.Produce(ctx, &kgo.Record{Value: value(number)}, checkReply)
		}
		check(client.Flush(ctx))
		t.records.Add(int64(*records))
	}
}

// Each consumer reads the whole topic.
func read(t *tally) func() {
	readers := make([]*kgo.Client, *clients)
	onAllClients(func(number int) { readers[number] = newReader(t) })
	return func() {
		onAllClients(func(number int) {
			consume(readers[number], func(*kgo.Record) {})
			t.records.Add(int64(*records))
		})
	}
}

// Each producer waits for the acknowledgement of a record before it sends the next.
func singles(t *tally) func() {
	createTopic()
	value := events()
	writers := make([]*kgo.Client, *clients)
	onAllClients(func(number int) {
		writers[number] = newWriter(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	})
	return func() {
		start := time.Now()
		onAllClients(func(number int) {
			for sent := start; sent.Sub(start).Seconds() < *seconds; sent = time.Now() {
				record := kgo.Record{Value: value(int(t.records.Load())), Partition: int32(number % partitions)}
				check(writers[number].ProduceSync(ctx, &record).FirstErr())
				t.arrived(sent)
			}
		})
	}
}

// A producer writes at a fixed rate, and a consumer follows. A latency counts from when the record was due, which is its key.
func follow(t *tally) func() {
	createTopic()
	value := events()
	writer, reader := newWriter(kgo.ProducerLinger(0)), newReader(t)
	reader.ResumeFetchTopics(*topic)
	check(reader.PollFetches(ctx).Err())
	gap := time.Duration(*seconds*float64(time.Second)) / time.Duration(*records)
	return func() {
		start := time.Now()
		go func() {
			for number := range *records {
				due := time.Duration(number) * gap
				time.Sleep(due - time.Since(start))
				writer.Produce(ctx, &kgo.Record{Key: []byte(due.String()), Value: value(number)}, checkReply)
			}
		}()
		consume(reader, func(record *kgo.Record) {
			due, err := time.ParseDuration(string(record.Key))
			check(err)
			t.arrived(start.Add(due))
		})
	}
}

func main() {
	flag.Parse()
	prepare := loads[flag.Arg(0)]
	if prepare == nil {
		log.Fatal("The last argument must be write, read, singles or follow")
	}
	var t tally
	run := prepare(&t)
	fmt.Println("ready")
	_, err := io.ReadAll(os.Stdin)
	check(err)
	t.fetchedBytes.Store(0)
	start := time.Now()
	run()
	elapsed := time.Since(start)
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"seconds": elapsed.Seconds(), "records": t.records.Load(), "fetchedBytes": t.fetchedBytes.Load(),
		"p50": t.percentileMs(50), "p99": t.percentileMs(99),
	}))
}
