package transforms_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// Ann moves, and then her new city gets a new mayor.
func ExampleJoinByForeignKey() {
	type names = model.KV[string, string]
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	people, mayors := streamtest.Input[names](s, "people"), streamtest.Input[names](s, "mayors")
	mayors.Add(10*second, names{Key: "Lima", Value: "Rosa"}, names{Key: "Oslo", Value: "Kari"})
	people.Add(20*second, names{Key: "ann", Value: "Lima"})
	people.Add(30*second, names{Key: "ann", Value: "Oslo"})
	mayors.Add(40*second, names{Key: "Oslo", Value: "Nils"})
	s.End()

	governed := transforms.JoinByForeignKey(transforms.Table(people.Collection()), transforms.Table(mayors.Collection()),
		func(_, city string) string { return city },
		func(_, city, mayor string) string { return city + " with " + mayor })
	transforms.ForEach(transforms.Changes(governed), func(c transforms.Change[names]) {
		fmt.Printf("%v %q -> %q\n", c.Kind, c.Old.Value, c.New.Value)
	})
	runExample(&p)
	// Output:
	// insert "" -> "Lima with Rosa"
	// update "Lima with Rosa" -> "Oslo with Kari"
	// update "Oslo with Kari" -> "Oslo with Nils"
}

// Bob has no department.
func ExampleLeftJoinByForeignKey() {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	departments, people := streamtest.Input[model.KV[int, string]](s, "departments"), streamtest.Input[model.KV[string, int]](s, "people")
	departments.Add(10*second, model.KVOf(7, "sales"))
	people.Add(20*second, model.KVOf("ann", 7))
	people.Add(30*second, model.KVOf("bob", 0))
	s.End()

	where := transforms.LeftJoinByForeignKey(transforms.Table(people.Collection()), transforms.Table(departments.Collection()),
		func(_ string, department int) int { return department },
		func(_ string, _ int, department string, found bool) string {
			if !found {
				return "nowhere"
			}
			return department
		})
	transforms.ForEach(transforms.Changes(where), func(c transforms.Change[model.KV[string, string]]) { fmt.Println(c.New) })
	runExample(&p)
	// Output:
	// ann: sales
	// bob: nowhere
}

// byLastDigit returns the foreign key of a left row, which is its value modulo 10.
func byLastDigit(_ string, n int) string { return fmt.Sprint(n % 10) }

// Each step changes a result row at most once, even if the row's foreign key changes.
func TestRowsOfAForeignKeyJoinAreReplaced(t *testing.T) {
	var p model.Pipeline
	s, people, places, l, r := peopleAndPlaces(&p)
	places.Add(10*second, set("1", 100), set("2", 200))
	people.Add(20*second, set("ann", 11))
	people.Add(30*second, set("ann", 12)) // refers to place 2 instead of place 1
	people.Add(40*second, set("ann", 22)) // still refers to place 2
	places.Add(50*second, set("1", 101))  // no person refers to place 1 anymore
	places.Add(60*second, set("2", 201))
	people.Add(70*second, set("ann", 23)) // to none
	places.Add(80*second, set("3", 300))
	places.Add(90*second, deletionOf("3"))
	people.Add(100*second, set("ann", 11))
	people.Add(110*second, deletionOf("ann"))
	s.End()
	inner := transforms.JoinByForeignKey(l, r, byLastDigit, func(_ string, a, b int) int { return a + b })
	wantChanges(t, changesOf(t, &p, inner),
		"insert : 0 ann: 111; ", "update ann: 111 ann: 212; ", "update ann: 212 ann: 222; ", "update ann: 222 ann: 223; ",
		"delete ann: 223 : 0; ", "insert : 0 ann: 323; ", "delete ann: 323 : 0; ", "insert : 0 ann: 112; ", "delete ann: 112 : 0; ")
}

// A change to a right row updates all rows that refer to it, except those whose result stays the same.
func TestOneRightRowChangesManyLeftOnes(t *testing.T) {
	var p model.Pipeline
	s, people, places, l, r := peopleAndPlaces(&p)
	people.Add(10*second, set("ann", 1), set("bob", 1), set("eve", 2), set("dan", 901))
	places.Add(20*second, set("1", 5))
	places.Add(30*second, set("1", 7))
	s.End()
	joined := transforms.LeftJoinByForeignKey(l, r, byLastDigit, func(_ string, a, b int, found bool) int {
		if a > 900 {
			return 0
		}
		return a + b
	})
	sum := transforms.KeyBy(transforms.CombineGlobally(transforms.Values(joined), transforms.Sum), func(int) string { return "all" })
	steps := changesOf(t, &p, sum)
	wantChanges(t, steps[len(steps)-1:], "update all: 14 all: 16; update all: 16 all: 18; ")
}

// A change re-emits only the affected rows, even if all rows have the same key.
func TestManyRowsOfAForeignKeyJoinHaveOneKey(t *testing.T) {
	const n = 100
	var p model.Pipeline
	s, sales, places := salesAndPrices(&p)
	places.Add(10*second, buy("1", 100), buy("2", 200))
	for i := range n {
		sales.Add(20*second, buy(fmt.Sprint(i), i))
	}
	places.Add(30*second, buy("3", 300))
	s.End()
	all := transforms.Map(transforms.Table(sales.Collection()), func(o order) order { return buy("all", o.Value) })
	joined := transforms.JoinByForeignKey(all, transforms.Table(places.Collection()), byLastDigit, func(_ string, a, b int) int { return a + b })
	var said, takenBack atomic.Int32
	transforms.ForEachElement(joined, func(_ context.Context, e model.Element[order]) error {
		if e.Pane.Retraction {
			takenBack.Add(1)
		} else {
			said.Add(1)
		}
		return nil
	}, model.WithRetractions())
	streamtest.Run(t, &p)
	if said.Load() != 3*n/10 || takenBack.Load() != 0 {
		t.Errorf("%d results were emitted and %d retracted, want %d and none", said.Load(), takenBack.Load(), 3*n/10)
	}
}

// A result's timestamp is the later of the two joined rows' timestamps.
func TestTimestampsOfAForeignKeyJoin(t *testing.T) {
	var p model.Pipeline
	s, people, places, l, r := peopleAndPlaces(&p)
	people.Add(50*second, set("ann", 1))
	places.Add(20*second, set("1", 5))
	places.Add(30*second, set("1", 6))
	s.Watermark(60 * second)
	places.Add(40*second, set("1", 7)) // late
	s.End()
	joined := transforms.JoinByForeignKey(l, r, byLastDigit, func(_ string, a, b int) int { return b })
	changes := streamtest.Capture(transforms.Changes(joined))
	streamtest.Run(t, &p)
	got := ""
	for _, e := range changes.Elements() {
		got += fmt.Sprintf("%d at %d, ", e.Value.New.Value, e.Timestamp/second)
	}
	if want := "5 at 50, 6 at 50, 7 at 60, "; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// referenceForeignKeyJoin returns the expected result of a foreign-key join, computed from plain maps.
func referenceForeignKeyJoin(l, r map[string]int, to func(string, int) string, outer bool) map[string]string {
	rows := map[string]string{}
	for key, a := range l {
		if b, found := r[to(key, a)]; found || outer {
			rows[key] = formatJoinSides(a, b, true, found)
		}
	}
	return rows
}

func sumsByRemainder(l map[string]int) map[string]int {
	sums := map[string]int{}
	for _, n := range l {
		sums[fmt.Sprint(n%3)] += n
	}
	return sums
}

// After each step, a foreign-key join contains the same rows as a join of plain maps. If its inputs change one row at a
// time, each result row changes at most once per step.
func TestForeignKeyJoinsWithRandomScripts(t *testing.T) {
	thorough.LimitCases(t, 25)
	to := func(_ string, n int) string { return string("abcd"[n%4]) } // the table never has the key "d"
	inner := func(_ string, a, b int) string { return formatJoinSides(a, b, true, true) }
	outer := func(_ string, a, b int, found bool) string { return formatJoinSides(a, b, true, found) }
	rapid.Check(t, func(rt *rapid.T) {
		var p model.Pipeline
		s := drawTables(rt, &p, time.Hour)
		l := transforms.UpsertTable(s.inputs[0].Collection(), time.Hour)
		r := transforms.UpsertTable(s.inputs[1].Collection(), time.Hour)
		joined := streamtest.Capture(transforms.Changes(transforms.JoinByForeignKey(l, r, to, inner)))
		leftJoined := streamtest.Capture(transforms.Changes(transforms.LeftJoinByForeignKey(l, r, to, outer)))

		remainder := func(_ string, n int) string { return fmt.Sprint(n % 3) }
		sums := transforms.CombinePerKey(transforms.Map(l, func(o order) order { return buy(remainder("", o.Value), o.Value) }), transforms.Sum)
		withSums := streamtest.Capture(transforms.Changes(transforms.JoinByForeignKey(l, sums, remainder, inner)))

		// Several rows share a key, and a row may move to another key.
		moving := transforms.Map(l, func(o order) order { return buy(remainder("", o.Value), o.Value) })
		products := transforms.JoinByForeignKey(moving, r, to, func(_ string, a, b int) int { return 10*a + b + 1 })
		ofMoving := streamtest.Capture(transforms.Changes(transforms.Map(transforms.CombinePerKey(products, transforms.Sum),
			func(o order) record { return model.KVOf(o.Key, fmt.Sprint(o.Value)) })))

		streamtest.Run(t, &p, streamtest.Parallelism(rapid.IntRange(1, 3).Draw(rt, "tasks")))
		for _, c := range []*streamtest.Captured[transforms.Change[record]]{joined, leftJoined} {
			wantOneChangeEach(rt, c.Elements())
		}
		wantRows(rt, "the join", joined.Elements(), s.rows, func(l, r map[string]int) map[string]string { return referenceForeignKeyJoin(l, r, to, false) })
		wantRows(rt, "the left join", leftJoined.Elements(), s.rows, func(l, r map[string]int) map[string]string { return referenceForeignKeyJoin(l, r, to, true) })
		wantRows(rt, "the join with sums", withSums.Elements(), s.rows, func(l, _ map[string]int) map[string]string {
			return referenceForeignKeyJoin(l, sumsByRemainder(l), remainder, false)
		})
		wantRows(rt, "the join of rows that move", ofMoving.Elements(), s.rows, func(l, r map[string]int) map[string]string {
			all := map[string]int{}
			for key, a := range l {
				if b, found := r[to(key, a)]; found {
					all[remainder("", a)] += 10*a + b + 1
				}
			}
			rows := map[string]string{}
			for key, sum := range all {
				rows[key] = fmt.Sprint(sum)
			}
			return rows
		})
	})
}

func wantOneChangeEach(rt *rapid.T, changes []streamtest.Fired[transforms.Change[record]]) {
	seen := map[string]bool{}
	for _, e := range changes {
		what := fmt.Sprint("step ", e.Step, ", row ", max(e.Value.Old.Key, e.Value.New.Key))
		if seen[what] {
			rt.Fatalf("%s changes more than once: %v", what, changes)
		}
		seen[what] = true
	}
}
