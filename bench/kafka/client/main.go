// One run of a load against a Kafka broker, with franz-go. It prepares its values and connections, prints "ready", and
// waits for the end of its input. Then it runs, and prints its figures as JSON. Any error ends it with status 1.
package main

import (
	"context"
	"encoding/json"
	"errors"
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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// More than a compressor's window, so that it gains nothing from the repetition of values.
const poolBytes = 24 << 20

var (
	address    = flag.String("address", "", "host and port of the broker")
	topic      = flag.String("topic", "", "every load but read creates it, unless it exists")
	topics     = flag.Int("topics", 1, "for bursts and read; the further topics have their number as a suffix")
	partitions = flag.Int("partitions", 8, "of each topic")
	valueBytes = flag.Int("bytes", 100, "size of a value")
	codec      = flag.String("codec", "none", "of the producer: none, gzip or zstd")
	topicCodec = flag.String("topicCodec", "", "compression.type of the topics")
	clients    = flag.Int("clients", 1, "for read, bursts and singles")
	records    = flag.Int("records", 0, "for write, bursts, read and follow")
	burst      = flag.Int("burst", 1, "for bursts: records that a producer sends at once")
	seconds    = flag.Float64("seconds", 0, "for singles and follow")
	limit      = flag.Float64("limit", 60, "seconds after which a reader gives up")

	ctx    = context.Background()
	codecs = map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "zstd": kgo.ZstdCompression(),
	}
)

// A load prepares itself, and returns the part that is timed.
var loads = map[string]func(*tally) func(){
	"write": write, "bursts": bursts, "read": read, "singles": singles, "follow": follow,
}

// What the clients of a run have seen.
type tally struct {
	records, fetchedBytes atomic.Int64
	batches               atomic.Int64
	hasStopped            atomic.Bool
	mutex                 sync.Mutex
	latencies             []time.Duration
}

func (t *tally) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, bytes int, _, _ time.Duration, _ error) {
	t.fetchedBytes.Add(int64(bytes))
}

func (t *tally) OnProduceBatchWritten(kgo.BrokerMetadata, string, int32, kgo.ProduceBatchMetrics) {
	t.batches.Add(1)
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

func topicNames() []string {
	names := []string{*topic}
	for number := 1; number < *topics; number++ {
		names = append(names, fmt.Sprint(*topic, "-", number))
	}
	return names
}

func createTopics() {
	admin := kadm.NewClient(newClient())
	settings := map[string]*string{}
	if *topicCodec != "" {
		settings["compression.type"] = topicCodec
	}
	for _, name := range topicNames() {
		if _, err := admin.CreateTopic(ctx, int32(*partitions), 1, settings, name); !errors.Is(err, kerr.TopicAlreadyExists) {
			check(err)
		}
	}
}

// Returns a producer that has written one empty record to each topic, and so has its connection, its metadata and its
// producer id.
func newWriter(options ...kgo.Opt) *kgo.Client {
	// A partition of a new topic may refuse the first write, after which the client would wait seconds for new metadata.
	client := newClient(append(options, kgo.DefaultProduceTopic(*topic), kgo.ProducerBatchCompression(codecs[*codec]),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))...)
	for _, name := range topicNames() {
		client.Produce(ctx, &kgo.Record{Topic: name}, checkReply)
	}
	check(client.Flush(ctx))
	return client
}

// Returns a paused consumer that has its metadata.
func newReader(t *tally) *kgo.Client {
	client := newClient(kgo.WithHooks(t))
	client.PauseFetchTopics(topicNames()...)
	client.AddConsumeTopics(topicNames()...)
	for _, name := range topicNames() {
		for leader := int32(-1); leader < 0; leader, _, _ = client.PartitionLeader(name, 0) {
			time.Sleep(time.Millisecond)
		}
	}
	return client
}

// Hands over the records that the load has written, without those of `newWriter`. Returns how many came within the limit.
func consume(t *tally, client *kgo.Client, take func(*kgo.Record)) (count int) {
	limited, cancel := context.WithTimeout(ctx, time.Duration((*seconds+*limit)*float64(time.Second)))
	defer cancel()
	client.ResumeFetchTopics(topicNames()...)
	for count < *records {
		fetches := client.PollFetches(limited)
		if limited.Err() != nil {
			t.hasStopped.Store(true)
			break
		}
		check(fetches.Err())
		fetches.EachRecord(func(record *kgo.Record) {
			if len(record.Value) == *valueBytes {
				count++
				take(record)
			}
		})
	}
	return count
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
	createTopics()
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

// Each producer sends some records with random keys, and waits for their acknowledgements before it sends the next. So the
// size of a batch does not depend on the broker's speed. The topics take turns, so that each gets a known number of records.
func bursts(t *tally) func() {
	createTopics()
	value, names := events(), topicNames()
	writers := make([]*kgo.Client, *clients)
	onAllClients(func(number int) { writers[number] = newWriter(kgo.ManualFlushing(), kgo.WithHooks(t)) })
	var taken atomic.Int64
	take := func() int { return int(taken.Add(int64(*burst))) - *burst }
	return func() {
		onAllClients(func(writer int) {
			for first := take(); first < *records; first = take() {
				for number := first; number < min(first+*burst, *records); number++ {
					key := fmt.Appendf(nil, "%08x", rand.Uint32())
					record := kgo.Record{Topic: names[number%len(names)], Key: key, Value: value(number)}
					writers[writer].Produce(ctx, &record, checkReply)
				}
				check(writers[writer].Flush(ctx))
			}
		})
		t.records.Add(int64(*records))
	}
}

// Each consumer reads all of the topics.
func read(t *tally) func() {
	readers := make([]*kgo.Client, *clients)
	onAllClients(func(number int) { readers[number] = newReader(t) })
	return func() {
		onAllClients(func(number int) {
			t.records.Add(int64(consume(t, readers[number], func(*kgo.Record) {})))
		})
	}
}

// Each producer waits for the acknowledgement of a record before it sends the next.
func singles(t *tally) func() {
	createTopics()
	value := events()
	writers := make([]*kgo.Client, *clients)
	onAllClients(func(number int) {
		writers[number] = newWriter(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	})
	return func() {
		start := time.Now()
		onAllClients(func(number int) {
			for sent := start; sent.Sub(start).Seconds() < *seconds; sent = time.Now() {
				record := kgo.Record{Value: value(int(t.records.Load())), Partition: int32(number % *partitions)}
				check(writers[number].ProduceSync(ctx, &record).FirstErr())
				t.arrived(sent)
			}
		})
	}
}

// A producer writes at a fixed rate, and a consumer follows. A latency counts from when the record was due, which is its key.
func follow(t *tally) func() {
	createTopics()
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
		consume(t, reader, func(record *kgo.Record) {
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
		log.Fatal("The last argument must be write, bursts, read, singles or follow")
	}
	if _, isKnown := codecs[*codec]; !isKnown {
		log.Fatal("The codec must be none, gzip or zstd")
	}
	var t tally
	run := prepare(&t)
	fmt.Println("ready")
	_, err := io.ReadAll(os.Stdin)
	check(err)
	t.fetchedBytes.Store(0)
	t.batches.Store(0)
	start := time.Now()
	run()
	elapsed := time.Since(start)
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"seconds": elapsed.Seconds(), "records": t.records.Load(), "fetchedBytes": t.fetchedBytes.Load(),
		"p50": t.percentileMs(50), "p99": t.percentileMs(99), "batches": t.batches.Load(), "hasStopped": t.hasStopped.Load(),
	}))
}
