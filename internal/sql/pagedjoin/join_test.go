package pagedjoin_test

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/pagedjoin"
	"github.com/millrace/millrace/internal/sql/physical"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

type (
	row  = pagedjoin.Result // also the key and the row of an input
	rows = model.PCollection[row]
	// An upsert replaces a set of rows in one atomic update.
	upsert = model.KV[int, []row]
)

var absent = [2]value.Row{"no left", "no right"}

func ascending(_, left, right value.Row) bool { return left < right }

func specs() (all []pagedjoin.Spec) {
	for _, kind := range []logical.JoinKind{logical.InnerJoin, logical.LeftJoin, logical.FullJoin, logical.SemiJoin, logical.AntiJoin} {
		all = append(all, pagedjoin.Spec{Kind: kind, Absent: absent}, pagedjoin.Spec{Kind: kind, Absent: absent, Match: ascending})
	}
	return all
}

func tableOf(upserts *streamtest.Stream[upsert]) rows {
	sets := transforms.Table(upserts.Collection())
	table := transforms.FlatMap(sets, func(u upsert) iter.Seq[row] { return slices.Values(u.Value) })
	return transforms.Window(table, physical.AsTable)
}

func join(s pagedjoin.Spec, left, right *streamtest.Stream[upsert]) rows {
	results := transforms.Join(tableOf(left), tableOf(right), func(_, _, _ value.Row) row { return row{} })
	pagedjoin.Install(results.Collection().Producer, s)
	return results
}

// nestedLoops is the reference. It counts each result.
func nestedLoops(s pagedjoin.Spec, left, right []row) map[row]int {
	results := map[row]int{}
	isRightMatched := make([]bool, len(right))
	for _, l := range left {
		isMatched := false
		for i, r := range right {
			if l.Key != r.Key || s.Match != nil && !s.Match(l.Key, l.Value, r.Value) {
				continue
			}
			isMatched = true
			isRightMatched[i] = true
			if s.Kind.HasRightColumns() {
				results[row{Key: l.Value, Value: r.Value}]++
			}
		}
		switch {
		case s.Kind == logical.SemiJoin && isMatched, s.Kind == logical.AntiJoin && !isMatched:
			results[l]++
		case (s.Kind == logical.LeftJoin || s.Kind == logical.FullJoin) && !isMatched:
			results[row{Key: l.Value, Value: absent[1]}]++
		}
	}
	for i, r := range right {
		if s.Kind == logical.FullJoin && !isRightMatched[i] {
			results[row{Key: absent[0], Value: r.Value}]++
		}
	}
	return results
}

// A shape describes random changes.
type shape struct{ sets, rowsPerSet, keys, values, width int }

// draw returns a change. The tables grow and shrink in turn, so that pages are split and merged.
func (s shape) draw(r *rand.Rand, step int) upsert {
	u := upsert{Key: r.IntN(s.sets)}
	if isShrinking := step/(5*s.sets)%2 == 1; isShrinking && r.IntN(20) > 0 {
		return u
	}
	for range r.IntN(s.rowsPerSet + 1) {
		text := fmt.Sprint(r.IntN(s.values), strings.Repeat(".", s.width))
		u.Value = append(u.Value, row{Key: value.Row(fmt.Sprint("key", r.IntN(s.keys))), Value: value.Row(text)})
	}
	return u
}

// A view applies a changelog, and checks that each retraction has the metadata of a result.
type view struct {
	rows    map[row]int
	emitted map[model.Element[row]]int
}

func (v *view) apply(t *testing.T, e model.Element[row]) {
	t.Helper()
	n := 1
	if e.Pane.Retraction {
		n = -1
		e.Pane.Retraction = false
	}
	v.emitted[e] += n
	if v.emitted[e] < 0 {
		t.Fatalf("%+v was retracted, but not emitted", e)
	}
	v.rows[e.Value] += n
	if v.rows[e.Value] == 0 {
		delete(v.rows, e.Value)
	}
}

func TestAJoinEqualsNestedLoopsAfterEachChange(t *testing.T) {
	shapes := map[string]shape{
		"few rows":    {sets: 3, rowsPerSet: 1, keys: 2, values: 3},
		"narrow rows": {sets: 12, rowsPerSet: 8, keys: 1, values: 1000, width: 20},
		"equal rows":  {sets: 12, rowsPerSet: 8, keys: 1, values: 2, width: 60},
		"wide rows":   {sets: 8, rowsPerSet: 3, keys: 2, values: 20, width: 700},
		"huge rows":   {sets: 3, rowsPerSet: 1, keys: 1, values: 20, width: 3000},
	}
	for _, s := range specs() {
		for name, shape := range shapes {
			t.Run(fmt.Sprint(s.Kind, " ", s.Match != nil, " ", name), func(t *testing.T) {
				var p model.Pipeline
				script := streamtest.NewScript(&p)
				inputs := [2]*streamtest.Stream[upsert]{streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")}
				tables := [2][][]row{make([][]row, shape.sets), make([][]row, shape.sets)}
				random := rand.New(rand.NewPCG(1, 2))
				var want []map[row]int
				for step := range thorough.Size(80, 250) {
					side, u := random.IntN(2), shape.draw(random, step)
					inputs[side].Add(model.Timestamp(step*(1+side)), u) // the left input is behind
					tables[side][u.Key] = u.Value
					want = append(want, nestedLoops(s, slices.Concat(tables[0]...), slices.Concat(tables[1]...)))
				}
				script.End()
				out := streamtest.Capture(join(s, inputs[0], inputs[1]))
				streamtest.Run(t, &p)

				got := view{map[row]int{}, map[model.Element[row]]int{}}
				elements := out.Elements()
				for step := range want {
					for ; len(elements) > 0 && elements[0].Step <= step+1; elements = elements[1:] {
						got.apply(t, elements[0].Element)
					}
					if !maps.Equal(got.rows, want[step]) {
						t.Fatalf("after step %d (-want +got):\n%s", step, cmp.Diff(want[step], got.rows))
					}
				}
			})
		}
	}
}

func TestAResultHasTheTimeOfItsChangeAndNeverAnEarlierOne(t *testing.T) {
	var p model.Pipeline
	script := streamtest.NewScript(&p)
	left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
	set := func(id int, text value.Row) upsert { return model.KVOf(id, []row{{Key: "key", Value: text}}) }
	left.Add(10, set(1, "a"))
	right.Add(5, set(1, "x"))
	right.Add(20, set(1, "y"))
	right.Add(25, set(1, "y"))
	right.Add(30, upsert{Key: 1})
	script.End()
	out := streamtest.Capture(join(pagedjoin.Spec{Kind: logical.LeftJoin, Absent: absent}, left, right))
	streamtest.Run(t, &p)

	var got []string
	for _, e := range out.Elements() {
		got = append(got, fmt.Sprintf("%s at %d, retraction %v", string(e.Value.Value), e.Timestamp, e.Pane.Retraction))
	}
	want := []string{
		"no right at 10, retraction false",
		"no right at 10, retraction true", "x at 10, retraction false",
		"x at 10, retraction true", "y at 20, retraction false",
		"y at 20, retraction true", "no right at 30, retraction false",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAChangeWithMoreResultsThanOnePart(t *testing.T) {
	thorough.SkipUnlessFull(t, "joins many rows with each kind of join")
	const partners = 2*engine.MaxPartSize + 100
	for _, s := range specs() {
		var p model.Pipeline
		script := streamtest.NewScript(&p)
		left, right := streamtest.Input[upsert](script, "left"), streamtest.Input[upsert](script, "right")
		var many []row
		for i := range partners {
			many = append(many, row{Key: "key", Value: value.Row(fmt.Sprint(i))})
		}
		last := []row{{Key: "key", Value: "5"}}
		left.Add(1, model.KVOf(1, many))
		right.Add(2, model.KVOf(1, []row{{Key: "key", Value: "x"}}))
		right.Add(3, model.KVOf(1, last))
		script.End()
		out := streamtest.Capture(join(s, left, right))
		streamtest.Run(t, &p)

		got := view{map[row]int{}, map[model.Element[row]]int{}}
		for _, e := range out.Elements() {
			got.apply(t, e.Element)
		}
		if want := nestedLoops(s, many, last); !maps.Equal(got.rows, want) {
			t.Errorf("the %s has %d results, which differ from the %d expected ones", s.Kind, len(got.rows), len(want))
		}
	}
}
