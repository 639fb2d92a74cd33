package wholejobs

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/io/httpio"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// sumsThroughTopics sums the amounts of the topic t0 into t1, those into t2, and so on, in windows of the given sizes.
func sumsThroughTopics(watermarks source.Watermarks, sizes ...time.Duration) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		for i, size := range sizes {
			from, to := fmt.Sprint("t", i), fmt.Sprint("t", i+1)
			amounts := message.Read(p, kafkaio.Source(topicNamed(from)), message.Options[amount]{Watermarks: watermarks}, model.Name("read "+from))
			sums := transforms.CombinePerKey(transforms.Window(amounts, model.WindowingStrategy{Windows: windowing.Fixed{Size: size}}), transforms.Sum)
			records := transforms.TryMap(sums, func(_ context.Context, a amount) (kafkaio.Record, error) {
				value, err := json.Marshal(a)
				return kafkaio.Record{Key: []byte(a.Key), Value: value}, err
			})
			kafkaio.Write(records, kafkaio.WriteOptions{Cluster: noCluster, Topic: to}, model.Name("write "+to))
		}
		return nil
	}
}

func sumRecord(key string, sum int) kafkaio.Record {
	return kafkaio.Record{Key: []byte(key), Value: fmt.Appendf(nil, `{"Key": %q, "Value": %d}`, key, sum)}
}

func TestAJobReadsItsOwnTopicWhileTimePasses(t *testing.T) {
	build := sumsThroughTopics(source.BoundedOutOfOrderness(0).FollowClock(time.Minute), time.Minute, time.Hour)
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		amounts := streamtest.ReplaceSource[amount](job, "read t0")
		minutes := streamtest.ReplaceSink[kafkaio.Record](job, "write t1")
		streamtest.Connect(minutes, streamtest.ReplaceRawSource(job, "read t1", 2))
		hours := streamtest.ReplaceSink[kafkaio.Record](job, "write t2")

		amounts.Add(amount{Key: "a", Value: 1})
		job.Elapse(10 * time.Minute)
		amounts.Add(amount{Key: "a", Value: 2})
		job.Elapse(24 * time.Hour)
		hours.Want(t, sumRecord("a", 3))
		if !job.Now().Equal(hour(24).Add(10 * time.Minute)) {
			t.Errorf("the clock is at %v", job.Now())
		}
	}, streamtest.CheckVariations())
}

func TestTheEndOfAJobFlushesEachTopicInTurn(t *testing.T) {
	build := sumsThroughTopics(source.BoundedOutOfOrderness(time.Hour), time.Minute, 10*time.Minute, time.Hour)
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		streamtest.Connect(streamtest.ReplaceSink[kafkaio.Record](job, "write t2"), streamtest.ReplaceRawSource(job, "read t2", 1))
		streamtest.Connect(streamtest.ReplaceSink[kafkaio.Record](job, "write t1"), streamtest.ReplaceRawSource(job, "read t1", 3))
		amounts := streamtest.ReplaceSource[amount](job, "read t0")
		hours := streamtest.ReplaceSink[kafkaio.Record](job, "write t3")

		amounts.AddAt(hour(1), amount{Key: "a", Value: 1})
		amounts.AddAt(hour(1).Add(30*time.Minute), amount{Key: "a", Value: 2})
		amounts.AddAt(hour(2), amount{Key: "a", Value: 4})
		job.End()
		hours.Want(t, sumRecord("a", 3), sumRecord("a", 4))
	}, streamtest.StartAt(hour(5)), streamtest.CheckVariations())
}

// printTopic is a job that describes each record of a topic.
func printTopic(topic string) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		transforms.Print(transforms.MapElement(kafkaio.Read(p, topicNamed(topic)), func(e model.Element[kafkaio.Record]) string {
			r := e.Value
			if r.Value == nil {
				r.Value = []byte("tombstone")
			}
			return fmt.Sprintf("%d %s=%s %s %s", r.Partition, r.Key, r.Value, r.Headers, e.Timestamp.Time().UTC().Format("15:04"))
		}))
		return nil
	}
}

// withReader runs the script of a job that reads the topic of a sink.
func withReader(t testing.TB, from *streamtest.Sink[kafkaio.Record], topic string, script func(*streamtest.Sink[string])) {
	streamtest.RunJob(t, printTopic(topic), func(reader *streamtest.Job) {
		streamtest.Connect(from, streamtest.ReplaceRawSource(reader, "Read", 4))
		script(streamtest.ReplaceSink[string](reader, "Print"))
	})
}

func TestAnotherJobReadsOnlyCommittedRecords(t *testing.T) {
	all := []string{"0 a=1 [{trace x}] 01:00", "0 a=tombstone [] 02:00", "2 c=2 [] 03:00"}
	var written *streamtest.Sink[kafkaio.Record]
	copyTopic(t, kafkaio.WriteOptions{Upserts: true}, func(job *streamtest.Job, in *streamtest.RawSource, out *streamtest.Sink[kafkaio.Record]) {
		written = out
		job.Elapse(3 * time.Hour)
		withReader(t, out, "out", func(read *streamtest.Sink[string]) {
			in.SendRecord(streamtest.Record{Key: []byte("a"), Value: []byte("1"), Headers: map[string]string{"trace": "x"}, Time: hour(1)})
			read.Want(t)
			job.Crash()
			job.Restart()
			in.SendRecord(streamtest.Record{Key: []byte("a"), Time: hour(2)})
			job.Checkpoint()
			read.Want(t, all[:2]...)
		})
		in.SendRecord(streamtest.Record{Key: []byte("c"), Value: []byte("2"), Time: hour(9)}) // ahead of the clock
		job.Stop()
	})

	withReader(t, written, "out", func(read *streamtest.Sink[string]) { read.Want(t, all...) })
	wantFailure(t, func(t testing.TB) {
		withReader(t, written, "outs", func(*streamtest.Sink[string]) {})
	}, `the source does not read the topic "out"`)
}

func TestASourceReadsOnlyItsTopicsOfASink(t *testing.T) {
	build := func(p *model.Pipeline) error {
		records := transforms.Create(p, kafkaio.Record{Topic: "a", Value: []byte("1")}, kafkaio.Record{Topic: "b", Value: []byte("2")})
		kafkaio.Write(records, kafkaio.WriteOptions{Cluster: noCluster, Partition: func(_ *kafkaio.Record, n int) int { return n - 1 }})
		return nil
	}
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		out := streamtest.ReplaceSink[kafkaio.Record](job, "Write")
		job.End()
		withReader(t, out, "b", func(read *streamtest.Sink[string]) { read.Want(t, "3 =2 [] 00:00") })
	})
}

func TestDeletionsPassThroughATopicOfSQL(t *testing.T) {
	const totals = `(shop text PRIMARY KEY, cents bigint)`
	build := sqlJob(t, `CREATE TABLE sales (id int PRIMARY KEY, shop text, cents bigint)`+captured+
		`CREATE TABLE written `+totals+topic+`CREATE TABLE totals `+totals+topic+`CREATE TABLE copies `+totals+database+
		`INSERT INTO written SELECT shop, sum(cents) FROM sales GROUP BY shop; INSERT INTO copies SELECT * FROM totals`)
	streamtest.RunJob(t, build, func(job *streamtest.Job) {
		sales := streamtest.ReplaceSource[string](job, "sales")
		streamtest.Connect(streamtest.ReplaceSink[string](job, "written"), streamtest.ReplaceRawSource(job, "totals", 2))
		copies := streamtest.ReplaceSink[string](job, "copies")

		sales.Add(`{"id": 1, "shop": "a", "cents": 5}`, `{"id": 2, "shop": "b", "cents": 2}`)
		job.Elapse(time.Minute)
		copies.Want(t, `{"shop": "a", "cents": 5}`, `{"shop": "b", "cents": 2}`)
		sales.Delete(`{"id": 2}`)
		job.Elapse(time.Minute)
		copies.Want(t, `{"shop": "a", "cents": 5}`)
	}, streamtest.CheckVariations())
}

func TestRequestsPassThroughTheCodecsOfTwoJobs(t *testing.T) {
	type sent struct {
		Shop   string
		Amount int64
	}
	post := func(p *model.Pipeline) error {
		to(httpio.Sink(httpio.SinkOptions[sent]{Name: "sales", URL: "http://localhost:1"}))(transforms.Create(p, sent{"a", 5}))
		return nil
	}
	receive := sqlJob(t, `CREATE TABLE sales (shop text, cents bigint) WITH (connector = 'http', listen = 'localhost:1');
		CREATE TABLE copies (shop text, cents bigint)`+database+`INSERT INTO copies SELECT * FROM sales`)

	var requests *streamtest.Sink[sent]
	streamtest.RunJob(t, post, func(job *streamtest.Job) {
		requests = streamtest.ReplaceSink[sent](job, "out")
		job.End()
	})
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, receive, func(job *streamtest.Job) {
			streamtest.Connect(requests, streamtest.ReplaceRawSource(job, "sales", 1))
			streamtest.ReplaceSink[string](job, "copies")
		})
	}, `the column cents is never set, and the records have the key "Amount"`)
}

func TestMistakesInConnections(t *testing.T) {
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, shop{}.build, func(job *streamtest.Job) {
			streamtest.Connect(streamtest.ReplaceSink[Total](job, "totals"), streamtest.ReplaceRawSource(job, "orders", 1))
		})
	}, `cannot connect the sink "totals"`)

	echo := func(p *model.Pipeline) error {
		kafkaio.Write(kafkaio.Read(p, topicNamed("t")), kafkaio.WriteOptions{Cluster: noCluster, AtLeastOnce: true})
		return nil
	}
	wantFailure(t, func(t testing.TB) {
		streamtest.RunJob(t, echo, func(job *streamtest.Job) {
			in := streamtest.ReplaceRawSource(job, "Read", 1)
			streamtest.Connect(streamtest.ReplaceSink[kafkaio.Record](job, "Write"), in)
			in.Send(0, "a")
		})
	}, "make the cycle end")
}
