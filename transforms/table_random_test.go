package transforms_test

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// A plainChange sets the value of a key, or deletes it if value is nil.
type plainChange struct {
	at    model.Timestamp
	key   string
	value *int
}

// A plainTable is a reference table that stores the latest change of each key and never discards state.
type plainTable struct {
	lateness time.Duration
	latest   map[string]plainChange
}

func (t *plainTable) take(c plainChange, watermark model.Timestamp) {
	old, known := t.latest[c.key]
	tooLate := old.value == nil && c.value != nil && c.at.Add(t.lateness) < watermark
	if !tooLate && (!known || c.at >= old.at) {
		t.latest[c.key] = c
	}
}

func (t *plainTable) rows() map[string]int {
	rows := map[string]int{}
	for key, c := range t.latest {
		if c.value != nil {
			rows[key] = *c.value
		}
	}
	return rows
}

// downstreamTableCases lists transforms to apply to two tables, with their expected rows.
var downstreamTableCases = []struct {
	name  string
	build func(l, r orders) model.PCollection[record]
	want  func(l, r map[string]int) map[string]string
}{
	{"the table", func(l, _ orders) model.PCollection[record] {
		return transforms.Map(l, func(o order) record { return model.KVOf(o.Key, fmt.Sprint(o.Value)) })
	}, func(l, _ map[string]int) map[string]string {
		rows := map[string]string{}
		for key, n := range l {
			rows[key] = fmt.Sprint(n)
		}
		return rows
	}},
	{"Join", func(l, r orders) model.PCollection[record] {
		return transforms.Join(l, r, func(k string, a, b int) record { return model.KVOf(k, formatJoinSides(a, b, true, true)) })
	}, func(l, r map[string]int) map[string]string { return plainJoin(l, r, false, false) }},
	{"LeftJoin", func(l, r orders) model.PCollection[record] {
		return transforms.LeftJoin(l, r, func(k string, a, b int, found bool) record { return model.KVOf(k, formatJoinSides(a, b, true, found)) })
	}, func(l, r map[string]int) map[string]string { return plainJoin(l, r, true, false) }},
	{"FullJoin", func(l, r orders) model.PCollection[record] {
		return transforms.FullJoin(l, r, func(k string, a, b int, inA, inB bool) record { return model.KVOf(k, formatJoinSides(a, b, inA, inB)) })
	}, func(l, r map[string]int) map[string]string { return plainJoin(l, r, true, true) }},
	{"a sum of the rows with the same remainder", func(l, _ orders) model.PCollection[record] {
		byRemainder := transforms.Map(l, func(o order) order { return buy(fmt.Sprint(o.Value%3), o.Value) })
		return transforms.Map(transforms.CombinePerKey(byRemainder, transforms.Sum), func(o order) record { return model.KVOf(o.Key, fmt.Sprint(o.Value)) })
	}, func(l, _ map[string]int) map[string]string {
		sums := map[int]int{}
		for _, n := range l {
			sums[n%3] += n
		}
		rows := map[string]string{}
		for remainder, sum := range sums {
			rows[fmt.Sprint(remainder)] = fmt.Sprint(sum)
		}
		return rows
	}},
	{"Max of a Join", func(l, r orders) model.PCollection[record] {
		all := transforms.Join(l, r, func(_ string, a, b int) order { return buy("all", 10*a+b) })
		return transforms.Map(transforms.CombinePerKey(all, transforms.Max), func(o order) record { return model.KVOf(o.Key, fmt.Sprint(o.Value)) })
	}, func(l, r map[string]int) map[string]string {
		greatest := -1
		for key, a := range l {
			if b, found := r[key]; found {
				greatest = max(greatest, 10*a+b)
			}
		}
		if greatest < 0 {
			return nil
		}
		return map[string]string{"all": fmt.Sprint(greatest)}
	}},
}

func formatJoinSides(a, b int, inA, inB bool) string { return fmt.Sprint(a, inA, " and ", b, inB) }

func plainJoin(l, r map[string]int, lefts, rights bool) map[string]string {
	rows := map[string]string{}
	for key, a := range l {
		if b, found := r[key]; found || lefts {
			rows[key] = formatJoinSides(a, b, true, found)
		}
	}
	for key, b := range r {
		if _, found := l[key]; !found && rights {
			rows[key] = formatJoinSides(0, b, false, true)
		}
	}
	return rows
}

// A tableScript holds random changes for two inputs, and the reference tables that result from them.
type tableScript struct {
	script    *streamtest.Script
	inputs    [2]*streamtest.Stream[upsert]
	plain     [2]plainTable
	asOf      plainAsOf
	watermark model.Timestamp
	rows      [][2]map[string]int // the rows of both tables after each step
	joined    []string            // the results of asOf, each with its step
}

func drawTables(rt *rapid.T, p *model.Pipeline, lateness time.Duration) *tableScript {
	s := &tableScript{script: streamtest.NewScript(p), watermark: model.MinTimestamp}
	for i, name := range []string{"left", "right"} {
		s.inputs[i] = streamtest.Input[upsert](s.script, name)
		s.plain[i] = plainTable{lateness, map[string]plainChange{}}
	}
	around := 100 * second
	for range rapid.IntRange(1, 30).Draw(rt, "steps") {
		at := around + model.Timestamp(rapid.IntRange(-40, 40).Draw(rt, "at"))*second
		if rapid.IntRange(0, 3).Draw(rt, "kind") == 0 {
			around = max(around, at)
			s.watermark = around
			s.script.Watermark(around)
		} else {
			s.add(rt, at, rapid.IntRange(0, 1).Draw(rt, "input"))
		}
		s.rows = append(s.rows, [2]map[string]int{s.plain[0].rows(), s.plain[1].rows()})
		s.join(s.watermark)
	}
	s.script.End()
	s.rows = append(s.rows, s.rows[len(s.rows)-1])
	s.join(model.EndOfGlobalWindow)
	return s
}

// add adds changes to one or more keys in a single step.
func (s *tableScript) add(rt *rapid.T, at model.Timestamp, input int) {
	var step []upsert
	for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 3, rapid.ID[string]).Draw(rt, "keys") {
		c := plainChange{at: at, key: key}
		if n := rapid.IntRange(-3, 7).Draw(rt, "value"); n >= 0 {
			c.value = &n
		}
		step = append(step, model.KVOf(c.key, c.value))
		s.plain[input].take(c, s.watermark)
		s.asOf.take(c, input, s.watermark)
	}
	s.inputs[input].Add(at, step...)
}

// join records the results that asOf produces in this step.
func (s *tableScript) join(watermark model.Timestamp) {
	for _, text := range s.asOf.join(watermark) {
		s.joined = append(s.joined, fmt.Sprintf("%d: %s", len(s.rows), text))
	}
}

// A plainAsOf is a reference implementation that joins each left value with the right version valid at its timestamp.
// Once the watermark passes a deletion, it discards the versions before that deletion.
type plainAsOf struct{ waiting, versions []plainChange }

func (j *plainAsOf) take(c plainChange, input int, watermark model.Timestamp) {
	replaced := func(v plainChange) bool { return v.key == c.key && v.at > c.at && v.at <= watermark }
	switch {
	case slices.ContainsFunc(j.versions, replaced):
	case input == 1:
		j.versions = slices.DeleteFunc(j.versions, func(v plainChange) bool { return v.key == c.key && v.at == c.at })
		j.versions = append(j.versions, c)
	case c.value == nil:
	case c.at >= watermark, slices.ContainsFunc(j.versions, func(v plainChange) bool { return v.key == c.key && v.at <= c.at }):
		j.waiting = append(j.waiting, c)
	}
}

func (j *plainAsOf) join(watermark model.Timestamp) (joined []string) {
	j.waiting = slices.DeleteFunc(j.waiting, func(c plainChange) bool {
		if c.at >= watermark {
			return false
		}
		var valid *plainChange
		for _, v := range j.versions {
			if v.key == c.key && v.at <= c.at && (valid == nil || v.at > valid.at) {
				valid = &v
			}
		}
		text := "nothing"
		if valid != nil && valid.value != nil {
			text = fmt.Sprint(*valid.value)
		}
		joined = append(joined, fmt.Sprint(c.key, *c.value, " with ", text))
		return true
	})
	versions := slices.Clone(j.versions)
	j.versions = slices.DeleteFunc(j.versions, func(v plainChange) bool {
		return slices.ContainsFunc(versions, func(d plainChange) bool {
			return d.value == nil && d.key == v.key && d.at >= v.at && d.at <= watermark
		})
	})
	return joined
}

// For any input and order, tables contain the same rows as plain maps after each step. Each change includes the
// previous row.
func TestTablesWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		lateness := time.Duration(rapid.SampledFrom([]int{0, 10, 1000}).Draw(rt, "lateness")) * time.Second
		table := func(c model.PCollection[upsert]) orders { return transforms.UpsertTable(c, lateness) }
		if rapid.IntRange(0, 3).Draw(rt, "table") == 0 { // use Table instead, with -1 representing a deletion
			lateness = math.MaxInt64
			table = func(c model.PCollection[upsert]) orders {
				values := transforms.Map(c, func(kv upsert) order {
					if kv.Value == nil {
						return buy(kv.Key, -1)
					}
					return buy(kv.Key, *kv.Value)
				})
				return transforms.Filter(transforms.Table(values), func(o order) bool { return o.Value >= 0 })
			}
		}
		s := drawTables(rt, &p, lateness)
		l, r := s.inputs[0].Collection(), s.inputs[1].Collection()
		var changes []*streamtest.Captured[transforms.Change[record]]
		lefts, rights := table(l), table(r)
		for _, b := range downstreamTableCases {
			changes = append(changes, streamtest.Capture(transforms.Changes(b.build(lefts, rights))))
		}
		joined := streamtest.Capture(transforms.JoinAsOf(pricesOnly(l), r, func(key string, a int, b *int, found bool) string {
			if !found {
				return fmt.Sprint(key, a, " with nothing")
			}
			return fmt.Sprint(key, a, " with ", *b)
		}))
		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		for i, b := range downstreamTableCases {
			wantRows(rt, b.name, changes[i].Elements(), s.rows, b.want)
		}
		var got []string
		for _, e := range joined.Elements() {
			got = append(got, fmt.Sprintf("%d: %s", e.Step, e.Value))
		}
		wantSameUnordered(rt, "results of JoinAsOf", got, s.joined)
	})
}

// wantRows applies a changelog and checks that it yields the expected rows after each step.
func wantRows(rt *rapid.T, name string, changes []streamtest.Fired[transforms.Change[record]], steps [][2]map[string]int, want func(l, r map[string]int) map[string]string) {
	rows := map[string]string{}
	for i, tables := range steps {
		for len(changes) > 0 && changes[0].Step == i+1 {
			c := changes[0].Value
			changes = changes[1:]
			was, some := rows[max(c.Old.Key, c.New.Key)]
			if some != (c.Kind != transforms.Insert) || was != c.Old.Value {
				rt.Fatalf("%s, step %d: %v, and the rows are %v", name, i+1, c, rows)
			}
			if c.Kind == transforms.Delete {
				delete(rows, c.Old.Key)
			} else {
				rows[c.New.Key] = c.New.Value
			}
		}
		if want := want(tables[0], tables[1]); !maps.Equal(rows, want) {
			rt.Fatalf("%s, after step %d: the rows are %v, want %v", name, i+1, rows, want)
		}
	}
	if len(changes) > 0 {
		rt.Fatalf("%s: there are changes after the end: %v", name, changes)
	}
}
