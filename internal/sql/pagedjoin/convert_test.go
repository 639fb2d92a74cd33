package pagedjoin_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/pagedjoin"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// joinWithResults returns the join of package transforms, which stores each key as one value, with its results.
func joinWithResults(s pagedjoin.Spec, left, right rows) rows {
	opts := []model.Option{model.Name("join")}
	if s.Match != nil {
		opts = append(opts, transforms.On(s.Match))
	}
	full := func(_, l, r value.Row, hasLeft, hasRight bool) row {
		if !hasLeft {
			l = absent[0]
		}
		if !hasRight {
			r = absent[1]
		}
		return row{Key: l, Value: r}
	}
	switch s.Kind {
	case logical.InnerJoin:
		return transforms.Join(left, right, func(k, l, r value.Row) row { return full(k, l, r, true, true) }, opts...)
	case logical.LeftJoin:
		return transforms.LeftJoin(left, right, func(k, l, r value.Row, found bool) row { return full(k, l, r, true, found) }, opts...)
	case logical.FullJoin:
		return transforms.FullJoin(left, right, full, opts...)
	case logical.SemiJoin:
		return transforms.SemiJoin(left, right, opts...)
	}
	return transforms.AntiJoin(left, right, opts...)
}

// An emission is a result with the metadata that its retraction must repeat.
type emission struct {
	Result row
	At     model.Timestamp
	Pane   int64
}

// convertedJob returns a program whose sink receives the emissions of a join. The test replaces its sources.
func convertedJob(s pagedjoin.Spec, isPaged bool, record func(emission, int)) func(*model.Pipeline) error {
	return func(p *model.Pipeline) error {
		read := func(name string) rows {
			sets := transforms.Table(transforms.Read[upsert](p, unreadSource{}, model.Name(name)), model.Name(name+" sets"))
			table := transforms.FlatMap(sets, func(u upsert) iter.Seq[row] { return slices.Values(u.Value) })
			return transforms.Window(table, physical.AsTable)
		}
		results := joinWithResults(s, read("left"), read("right"))
		if isPaged {
			pagedjoin.Install(results.Collection().Producer, s)
		}
		transforms.ForEachElement(results, func(_ context.Context, e model.Element[row]) error {
			n := 1
			if e.Pane.Retraction {
				n = -1
			}
			record(emission{e.Value, e.Timestamp, e.Pane.Index}, n)
			return nil
		}, model.Name("record"), model.WithRetractions())
		return nil
	}
}

type unreadSource struct{ source.Source[upsert] }

func (unreadSource) Bounded() bool { return false }

func TestAConvertedJoinRetractsWhatItsPredecessorHasEmitted(t *testing.T) {
	for _, s := range thorough.Sample(3, specs()) {
		t.Run(fmt.Sprint(s.Kind, " ", s.Match != nil), func(t *testing.T) {
			checkConversion(t, s, shape{sets: 8, rowsPerSet: 4, keys: 3, values: 3, width: 60}) // equal rows cause deviations
		})
	}
}

func TestAKeyInAJournalIsConverted(t *testing.T) {
	thorough.SkipUnlessFull(t, "stores a large key")
	checkConversion(t, pagedjoin.Spec{Kind: logical.LeftJoin, Absent: absent}, shape{sets: 12, rowsPerSet: 6, keys: 1, values: 1000, width: 3000})
}

func checkConversion(t *testing.T, s pagedjoin.Spec, shape shape) {
	emitted := map[emission]int{}
	emissions := 0
	record := func(e emission, n int) {
		emissions++
		emitted[e] += n
		if emitted[e] < 0 {
			t.Errorf("%.100s was retracted, but not emitted", fmt.Sprint(e))
		}
	}

	streamtest.RunJob(t, convertedJob(s, false, record), func(j *streamtest.Job) {
		inputs := [2]*streamtest.Source[upsert]{streamtest.ReplaceSource[upsert](j, "left"), streamtest.ReplaceSource[upsert](j, "right")}
		tables := [2][][]row{make([][]row, shape.sets), make([][]row, shape.sets)}
		random := rand.New(rand.NewPCG(1, 2))
		step := 0
		change := func(steps int) {
			for range steps {
				step++
				side, u := random.IntN(2), shape.draw(random, step)
				inputs[side].AddAt(time.Unix(int64(step), 0), u)
				tables[side][u.Key] = u.Value
			}
			j.Checkpoint()

			got := map[row]int{}
			for e, n := range emitted {
				got[e.Result] += n
			}
			maps.DeleteFunc(got, func(_ row, n int) bool { return n == 0 })
			if want := nestedLoops(s, slices.Concat(tables[0]...), slices.Concat(tables[1]...)); !maps.Equal(got, want) {
				t.Fatalf("after step %d (-want +got):\n%.2000s", step, cmp.Diff(want, got))
			}
		}
		for range 5 {
			change(10)
		}

		// The first conversion is lost, and the second one is stored.
		before := emissions
		j.Upgrade(convertedJob(s, true, record))
		j.Crash()
		j.Restart()
		j.Restart()
		if emissions != before {
			t.Errorf("the conversion has emitted %d elements", emissions-before)
		}
		for range 2 {
			change(25)
			j.Restart()
		}
	}, streamtest.SkipChecks("the test counts the emissions, and compares them with nested loops"))
}
