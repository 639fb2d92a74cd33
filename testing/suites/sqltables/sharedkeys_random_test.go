package sqltables_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

func (c *cluster) setPartitions(n int) {
	_, err := kadm.NewClient(c.client).UpdatePartitions(context.Background(), n, "in")
	sqljob.Must(c.t, err)
}

// produceInPartition writes records without keys to a partition, at the current time.
func (c *cluster) produceInPartition(topic string, partition int, values ...string) {
	producer, err := kgo.NewClient(kgo.SeedBrokers(c.brokers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	sqljob.Must(c.t, err)
	defer producer.Close()
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(partition), Value: []byte(v)})
	}
	sqljob.Must(c.t, producer.ProduceSync(context.Background(), records...).FirstErr())
	time.Sleep(time.Millisecond)
}

// A plane is the naive model of a source: the seat of each passenger.
type plane struct {
	random *rand.Rand
	seats  map[int]string
	// unsent has the events of each partition. Those of a passenger are in one.
	unsent [][]string
	events int
}

// change gives a passenger a random seat, or none.
func (p *plane) change(id int) {
	from := p.seats[id]
	to := []string{"", "a", "b", "c", "d", "e", "f"}[p.random.IntN(7)]
	if from == "" && to == "" {
		return
	}
	p.seats[id] = to
	if to == "" {
		delete(p.seats, id)
	}
	p.events++
	partition := id % len(p.unsent)
	source := fmt.Sprintf(`"source":{"pos":%d},`, p.events)
	p.unsent[partition] = append(p.unsent[partition], seatEvents(source, fmt.Sprintf("%d:%s>%s", id, from, to))...)
}

// transact makes random changes, and then further ones until no seat is shared.
func (p *plane) transact() {
	for n := 0; n < 3 || len(slices.Compact(slices.Sorted(maps.Values(p.seats)))) < len(p.seats); n++ {
		p.change(1 + p.random.IntN(5))
	}
}

func (p *plane) String() string {
	var seats []string
	for id, seat := range p.seats {
		seats = append(seats, fmt.Sprint(seat, id))
	}
	slices.Sort(seats)
	return strings.Join(seats, " ")
}

// Each run of the job ends within a transaction, with partitions that are read to different points. Package keyholders has
// many more histories.
func TestRandomTransactionsWithRestarts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		partitions := 1 + 2*int(seed%2)
		t.Run(fmt.Sprintf("seed %d, %d partitions", seed, partitions), func(t *testing.T) {
			c := newCluster(t)
			c.setPartitions(partitions)
			dir := t.TempDir()
			script := c.seats(completeEvents+", assume_ordered_timestamps = true") + "CREATE MATERIALIZED VIEW marks AS SELECT * FROM t WHERE id > 5;" + strings.Replace(seatsView, "FROM t", "FROM t WHERE id <= 5", 1)
			if seed >= 2 {
				script = strings.Replace(script, "id int", "id int, at timestamp, WATERMARK FOR at AS at", 1)
			}
			p := &plane{random: rand.New(rand.NewPCG(seed, 0)), seats: map[int]string{}, unsent: make([][]string, partitions)}

			const runs = 4
			for run := 1; run <= runs; run++ {
				for range 5 {
					p.transact()
				}
				job := sqljob.Serve(t, script, dir)
				for i, events := range p.unsent {
					n := len(events)
					if run < runs {
						n = p.random.IntN(n + 1)
					}
					mark := fmt.Sprint("z", run, "-", i)
					c.produceInPartition("in", i, slices.Concat(events[:n], seatEvents("", "9:>"+mark))...)
					p.unsent[i] = events[n:]
					job.AwaitRow("marks/"+mark, `"id":9`)
				}
				job.Stop()
			}
			awaitSeats(sqljob.Serve(t, script, dir), p.String())
		})
	}
}
