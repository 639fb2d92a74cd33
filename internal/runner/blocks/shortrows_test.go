package blocks_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/transforms"
)

var recordLongRows = flag.Bool("record-long-rows", false, "replace the samples of long rows, which only a release up to defe77c6 can write")

// rowPipelines have the three kinds of state with a short form: a single cell, an expiring value and packed rows.
var rowPipelines = map[string]func(model.PCollection[order]) model.PCollection[order]{
	"totals": func(c model.PCollection[order]) model.PCollection[order] {
		total := state.NewValue[int]("total")
		return transforms.DoKeyed(c, []state.Cell{total}, func(_ context.Context, e *transforms.Keyed[string, int], to transforms.Output[order]) error {
			total.Set(e, total.Get(e)+e.Value)
			to.Emit(model.KVOf(e.Key, total.Get(e)))
			return nil
		}, model.Name("rows"))
	},
	"firsts": func(c model.PCollection[order]) model.PCollection[order] {
		return transforms.Deduplicate(c, func(o order) string { return o.Key }, 150*time.Second, model.Name("rows"))
	},
	"upserts": func(c model.PCollection[order]) model.PCollection[order] {
		upserts := transforms.Map(c, func(o order) model.KV[string, *int] { return model.KVOf(o.Key, &o.Value) })
		return transforms.UpsertTable(upserts, 0, model.Name("rows"))
	},
}

// A storage is a way in which a runner keeps the state of a key group.
type storage string

const (
	inMemory       storage = "memory"
	inSnapshots    storage = "snapshots"
	spilled        storage = "spilled"         // as on Kafka
	writtenThrough storage = "written through" // as on Flink
)

// A rowJob is one key group of one of the rowPipelines.
type rowJob struct {
	*testing.T
	pipeline string
	log      []byte
}

func (r *rowJob) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// run restores the key group, passes it an order for each customer in [first, end) at the given minute, and returns the output.
func (r *rowJob) run(s storage, minute, first, end int) (output []string) {
	at := model.TimestampOf(time.Unix(int64(60*minute), 0))
	var orders []order
	for customer := first; customer < end; customer++ {
		orders = append(orders, model.KVOf(fmt.Sprint(customer), minute))
	}
	var p model.Pipeline
	input := transforms.WithTimestamps(transforms.Create(&p, orders...), func(order) model.Timestamp { return at })
	transforms.ForEachElement(rowPipelines[r.pipeline](input), func(_ context.Context, e model.Element[order]) error {
		output = append(output, fmt.Sprint(e.Value, e.Pane.Retraction))
		return nil
	}, model.WithRetractions())
	j, err := blocks.NewJob(&p, 1)
	r.must(err)

	task := r.open(j, s)
	defer task.Close()
	r.must(task.AdvanceWatermark(0, at-1))
	for _, b := range read(r, j) {
		r.must(task.ProcessBlock(b.Data))
	}
	r.must(task.AdvanceWatermark(0, at+1))
	result, err := task.FinishBundle()
	r.must(err)
	r.log = slices.Concat(r.log, slices.Concat(result.Evictions...), result.Log)
	if s == inSnapshots {
		r.log, err = task.FullSnapshot()
		r.must(err)
	}
	if (s == spilled || s == writtenThrough) && len(orders) > 0 && task.SpillStats().Evicted == 0 {
		r.Error("nothing was spilled")
	}
	slices.Sort(output)
	return output
}

func (r *rowJob) open(j *blocks.Job, s storage) (task *blocks.Task) {
	var err error
	table := r.table()
	pool := &blocks.MemoryPool{Bytes: 1}
	switch s {
	case spilled:
		task, err = j.OpenSpilling(r.Context(), 1, 0, table, pool)
	case writtenThrough:
		task, err = j.OpenWritingThrough(r.Context(), 1, 0, table, pool, func(entry []byte) error {
			r.log = slices.Concat(r.log, entry)
			return blocks.ApplyLog(entry, table)
		})
	default:
		task, err = j.Open(r.Context(), 1, 0, r.log)
	}
	r.must(err)
	return task
}

func (r *rowJob) table() mapTable {
	table := mapTable{}
	r.must(blocks.ApplyLog(r.log, table))
	return table
}

// rowSizes returns the sizes of the stored rows, without those of indexes and headers.
func (r *rowJob) rowSizes() (sizes []int) {
	for key, value := range r.table() {
		if key[0] != 0xff && len(value) > 0 {
			sizes = append(sizes, len(value))
		}
	}
	return sizes
}

// Each sample is the log of a key group after the first minute. Its rows are rewritten one by one, as they change.
func TestLongRowsContinueAsShortRows(t *testing.T) {
	const maxShortRowBytes = 32
	storages := []storage{inMemory, inSnapshots, spilled, writtenThrough}
	for _, pipeline := range slices.Sorted(maps.Keys(rowPipelines)) {
		uninterrupted := rowJob{T: t, pipeline: pipeline}
		uninterrupted.run(inMemory, 1, 0, 20)
		want := slices.Concat(uninterrupted.run(inMemory, 2, 10, 30), uninterrupted.run(inMemory, 4, 0, 30))

		for _, recordedIn := range []storage{inMemory, spilled} {
			path := fmt.Sprintf("testdata/longrows/%s-%s", pipeline, recordedIn)
			if *recordLongRows {
				old := rowJob{T: t, pipeline: pipeline}
				old.run(recordedIn, 1, 0, 20)
				old.must(os.WriteFile(path, old.log, 0o666))
			}
			sample, err := os.ReadFile(path)
			uninterrupted.must(err)

			for _, second := range storages {
				for _, third := range storages {
					t.Run(fmt.Sprintf("%s in %s, %s, %s", pipeline, recordedIn, second, third), func(t *testing.T) {
						r := rowJob{t, pipeline, bytes.Clone(sample)}
						if slices.Min(r.rowSizes()) <= maxShortRowBytes {
							t.Fatalf("the sample has rows of %v bytes", r.rowSizes())
						}
						if got := slices.Concat(r.run(second, 2, 10, 30), r.run(third, 4, 0, 30)); !slices.Equal(got, want) {
							t.Errorf("got %v, want %v", got, want)
						}

						// A spilled key that expires keeps the long form, which has the time of its index entry.
						hasIndex := pipeline == "firsts" && (third == spilled || third == writtenThrough)
						if !hasIndex && slices.Min(r.rowSizes()) > maxShortRowBytes {
							t.Errorf("the rows have %v bytes", r.rowSizes())
						}
						if pipeline == "firsts" {
							r.run(third, 10, 0, 0)
							if left := r.rowSizes(); len(left) > 0 {
								t.Errorf("%d rows remain after their expiry", len(left))
							}
						}
					})
				}
			}
		}
	}
}
