package kafkaio_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/io/kafkaio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/sourcetest"
)

func TestSourceContract(t *testing.T) {
	counts := []int{4, 2}
	if thorough.Quick() {
		counts = []int{2, 1}
	}
	c := inProcess(t)
	topic := c.topic(t, 3) // the last partition stays empty
	c.put(t, topic, 0, numbered("a", counts[0])...)
	c.put(t, topic, 1, numbered("b", counts[1])...)
	want := []kafkaio.Record{}
	for i, n := range counts {
		for o := range n {
			key := string(rune('a' + i))
			want = append(want, kafkaio.Record{Topic: topic, Partition: int32(i), Offset: int64(o), Key: []byte(key), Value: fmt.Appendf(nil, "%s %d", key, o)})
		}
	}
	for _, bounded := range []bool{true, false} {
		t.Run(fmt.Sprint("bounded: ", bounded), func(t *testing.T) {
			t.Parallel()
			src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: bounded})
			if bounded || !thorough.Quick() {
				sourcetest.Check(t, src, want)
			}
			if !bounded || !thorough.Quick() {
				sourcetest.Check(t, source.WithWatermarks(src, source.Monotonic()), want)
			}
		})
	}
}

// read returns the values currently in all partitions, ordered by partition and offset.
func read(t testing.TB, src source.Source[kafkaio.Record]) []string {
	t.Helper()
	values, err := readOrFail(src)
	if err != nil {
		t.Fatal(err)
	}
	return values
}

func readOrFail(src source.Source[kafkaio.Record]) (values []string, err error) {
	ctx := context.Background()
	splits, err := src.Splits(ctx, 1)
	if err != nil {
		return nil, err
	}
	for _, s := range splits {
		r, err := src.Open(ctx, s)
		if err != nil {
			return nil, err
		}
		more, err := drain(r)
		values = append(values, more...)
		if cerr := r.Close(); err != nil || cerr != nil {
			return values, fmt.Errorf("%w %w", err, cerr)
		}
	}
	return values, nil
}

// drain reads until no more records are available.
func drain(r source.Reader[kafkaio.Record]) (values []string, err error) {
	for {
		st, err := r.Read(context.Background(), 100, func(v *kafkaio.Record, _ model.Timestamp) {
			values = append(values, string(v.Value))
		})
		if err != nil || st.Done || st.ResumeAfter > 0 {
			return values, err
		}
	}
}

func want(t testing.TB, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhereReadingStarts(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 5)...)
		all := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Group: "of-" + topic}
		from := func(s kafkaio.Start) kafkaio.ReadOptions {
			o := all
			o.Start = s
			return o
		}
		want(t, read(t, kafkaio.Source(from(kafkaio.Earliest()))), numbered("a", 5)...)
		want(t, read(t, kafkaio.Source(from(kafkaio.Latest()))))
		want(t, read(t, kafkaio.Source(from(kafkaio.At(timestampAtSecond(3))))), "a 3", "a 4")
		want(t, read(t, kafkaio.Source(from(kafkaio.At(timestampAtSecond(9))))))
		want(t, read(t, kafkaio.Source(from(kafkaio.Offsets(map[string]map[int32]int64{topic: {0: 4}})))), "a 4")
		want(t, read(t, kafkaio.Source(from(kafkaio.Committed()))), numbered("a", 5)...)
		committed := kadm.Offsets{}
		committed.AddOffset(topic, 0, 2, -1)
		if err := c.admin.CommitAllOffsets(t.Context(), all.Group, committed); err != nil {
			t.Fatal(err)
		}
		want(t, read(t, kafkaio.Source(from(kafkaio.Committed()))), "a 2", "a 3", "a 4")
	})
}

// A past time range can be reread.
func TestBoundedReadEndOffsets(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 5)...)
		until := func(s kafkaio.Start, until int) source.Source[kafkaio.Record] {
			return kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: s, ToEnd: true, Until: timestampAtSecond(until)})
		}
		want(t, read(t, until(kafkaio.At(timestampAtSecond(1)), 3)), "a 1", "a 2")
		want(t, read(t, until(kafkaio.Earliest(), 2)), "a 0", "a 1")
		want(t, read(t, until(kafkaio.Earliest(), 9)), numbered("a", 5)...)
		want(t, read(t, until(kafkaio.Latest(), 3)))
	})
}

// To a broker, -1 ms means the latest offset, -2 ms the earliest, and -3 ms the one with the highest timestamp.
func TestATimeBefore1970IsBeforeAllRecords(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 3)...)
		for _, at := range []time.Time{{}, time.UnixMilli(-1000), time.UnixMilli(-5), time.UnixMilli(-3), time.UnixMilli(-2), time.UnixMilli(-1), time.Unix(0, -1), time.Unix(0, 0)} {
			from := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, Start: kafkaio.At(at), ToEnd: true}
			want(t, read(t, kafkaio.Source(from)), numbered("a", 3)...)
			if !at.IsZero() { // the zero time would leave Until unset
				until := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, Until: at}
				want(t, read(t, kafkaio.Source(until)))
			}
		}
	})
}

// Record timestamps have millisecond precision. A time with a fractional millisecond is after the records of that
// millisecond.
func TestATimeWithinAMillisecond(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, numbered("a", 3)...)
		at := timestampAtSecond(1).Add(time.Microsecond)
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, Until: at}
		want(t, read(t, kafkaio.Source(opts)), "a 0", "a 1")
		opts.Until, opts.Start = time.Time{}, kafkaio.At(at)
		want(t, read(t, kafkaio.Source(opts)), "a 2")
	})
}

// Records in the oldest message format have no timestamp.
func TestARecordWithoutATimestampHasNoEventTime(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		if err := c.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("a"), Timestamp: time.UnixMilli(-1)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		_, r := open(t, kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true})
		for done := false; !done; {
			status, err := r.Read(t.Context(), 1, func(_ *kafkaio.Record, at model.Timestamp) {
				if at != model.MinTimestamp {
					t.Errorf("the event time is %v, want none", at)
				}
			})
			if err != nil {
				t.Fatal(err)
			}
			done = status.Done
		}
	})
}

// The records of a transaction are read once it commits, and never if it aborts.
func TestOpenAndAbortedTransactionsAreNotRead(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		writer, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.TransactionalID("of-"+topic), kgo.DefaultProduceTopic(topic))
		if err != nil {
			t.Fatal(err)
		}
		defer writer.Close()
		transaction := func(value string) {
			t.Helper()
			if err := writer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := writer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		end := func(how kgo.TransactionEndTry) {
			t.Helper()
			if err := writer.EndTransaction(t.Context(), how); err != nil {
				t.Fatal(err)
			}
		}
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true}
		transaction("first")
		end(kgo.TryCommit)
		for len(read(t, kafkaio.Source(opts))) == 0 { // wait, because brokers write transaction markers asynchronously
		}
		transaction("second")
		end(kgo.TryAbort)
		want(t, read(t, kafkaio.Source(opts)), "first") // the result is the same before and after the broker writes the abort marker
		transaction("third")
		want(t, read(t, kafkaio.Source(opts)), "first")
		opts.Uncommitted = true
		want(t, read(t, kafkaio.Source(opts)), "first", "second", "third")
		opts.Uncommitted = false
		end(kgo.TryCommit)
		got := read(t, kafkaio.Source(opts))
		for len(got) == 1 {
			got = read(t, kafkaio.Source(opts))
		}
		want(t, got, "first", "third")
	})
}

// The last readable records belong to an aborted transaction. Later offsets are blocked by another transaction, which
// began before the abort and is still open.
func TestTheEndDoesNotWaitForATransactionThatIsOpen(t *testing.T) {
	thorough.SkipUnlessFull(t, "it waits for timeouts of the broker")
	t.Parallel()
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		c.put(t, topic, 0, "a")
		begin := func(id string) *kgo.Client {
			writer, err := kgo.NewClient(kgo.SeedBrokers(c.Brokers...), kgo.TransactionalID(id+"-of-"+topic), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(topic))
			if err == nil {
				t.Cleanup(writer.Close)
				err = writer.BeginTransaction()
			}
			if err == nil {
				err = writer.ProduceSync(t.Context(), kgo.StringRecord(id)).FirstErr()
			}
			if err != nil {
				t.Fatal(err)
			}
			return writer
		}
		aborted := begin("aborted")
		unfinished := begin("open")
		if err := aborted.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		opts := kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true}
		waitFor(t, func() bool { // wait until the broker has written the abort marker
			ends, err := c.admin.ListCommittedOffsets(t.Context(), topic)
			end, _ := ends.Lookup(topic, 0)
			return err == nil && end.Offset == 2
		})
		_, r := open(t, opts)
		var got []string
		waitFor(t, func() bool {
			status, err := r.Read(t.Context(), 10, func(r *kafkaio.Record, _ model.Timestamp) { got = append(got, string(r.Value)) })
			if err != nil {
				t.Fatal(err)
			}
			return status.Done
		})
		want(t, got, "a")
		opts.ToEnd = false
		_, r = open(t, opts)
		waitFor(t, func() bool { // the reader must pass the aborted record, and then wait
			status, err := r.Read(t.Context(), 10, func(*kafkaio.Record, model.Timestamp) {})
			if err != nil {
				t.Fatal(err)
			}
			return status.ResumeAfter > 0
		})
		if _, known := r.(source.CaughtUp).CaughtUp(); known {
			t.Error("the reader is caught up, although the open transaction may hide committed records")
		}
		if err := unfinished.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		waitFor(t, func() bool { // the reader must catch up, or the partition would hold back the watermark
			if _, err := drain(r); err != nil {
				t.Fatal(err)
			}
			_, known := r.(source.CaughtUp).CaughtUp()
			return known
		})
	})
}

func TestReaderContinuesWithLaterRecords(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		topic := c.topic(t, 1)
		src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		r, err := src.Open(t.Context(), splits[0])
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		for i := range 3 {
			c.put(t, topic, 0, fmt.Sprint("a ", i))
			var got []string
			for deadline := time.Now().Add(time.Minute); len(got) == 0 && time.Now().Before(deadline); {
				more, err := drain(r)
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, more...)
			}
			want(t, got, fmt.Sprint("a ", i))
			if p := r.Progress(); p.Total-p.Done != 0 || p.Done != int64(i+1) {
				t.Errorf("after %d records, the progress is %+v", i+1, p)
			}
		}
	})
}

// Only one of two partitions is read. It is read to its end, while the data buffered for the other partition stays
// within the limit.
func TestUnreadPartitionDoesNotBlockOthers(t *testing.T) {
	everyBroker(t, func(t *testing.T, c *testCluster) {
		const n, limit = 300, 64 << 10
		topic := c.topic(t, 2)
		noise := make([]byte, 1000) // incompressible, because fetched batches are compressed
		rand.NewChaCha8([32]byte{}).Read(noise)
		for range 10 { // batches
			for p := range int32(2) {
				var values []string
				for range n / 10 {
					rand.Shuffle(len(noise), func(i, j int) { noise[i], noise[j] = noise[j], noise[i] })
					values = append(values, string(noise))
				}
				c.put(t, topic, p, values...)
			}
		}
		src := kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster, Topics: []string{topic}, ToEnd: true, MaxBufferedBytes: limit})
		splits, err := src.Splits(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		var readers []source.Reader[kafkaio.Record]
		for _, s := range splits {
			r, err := src.Open(t.Context(), s)
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			readers = append(readers, r)
		}
		for i, r := range readers {
			read, most := 0, int64(0)
			for done := false; !done; {
				st, err := r.Read(t.Context(), 10, func(*kafkaio.Record, model.Timestamp) { read++ })
				if err != nil {
					t.Fatal(err)
				}
				most = max(most, kafkaio.Buffered(src))
				done = st.Done
			}
			if read != n {
				t.Errorf("partition %d: read %d records, want %d", i, read, n)
			}
			if most > 4*limit {
				t.Errorf("while partition %d was read, %d bytes were buffered; the limit is %d", i, most, limit)
			}
		}
	})
}

func TestBatchesThatWereDiscardedAreFetchedAgain(t *testing.T) {
	c := inProcess(t)
	topic := c.topic(t, 1)
	want := numbered("a", 30)
	for batch := range slices.Chunk(want, 10) {
		c.put(t, topic, 0, batch...)
	}
	var d kafkaio.BatchDiscardHook
	d.Left.Store(2)
	got := read(t, kafkaio.Source(kafkaio.ReadOptions{Cluster: c.Cluster.With(kgo.WithHooks(&d)), Topics: []string{topic}, ToEnd: true}))
	if !slices.Equal(got, want) || d.Left.Load() > 0 {
		t.Errorf("with %d of 2 batches still to be discarded, the source returned %q", d.Left.Load(), got)
	}
}
