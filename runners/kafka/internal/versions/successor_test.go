package versions_test

import (
	"cmp"
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/queries"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/kafka/internal/keygroup"
	"github.com/millrace/millrace/runners/kafka/internal/versions"
	"github.com/millrace/millrace/transforms"
)

// A tableProgram adds transforms to a pipeline with a stream and two tables of that stream.
type tableProgram func(stream, a, b rows)

// upserts is a sink that is never opened.
type upserts struct {
	sink.Sink[row]
	at string
}

func (s upserts) Describe() string                  { return s.at }
func (upserts) Changelog() (sink.Changelog, string) { return sink.Upserts, "" }
func (upserts) AppendKey(dst []byte, _ *row) []byte { return dst }

func (upserts) Commit(context.Context, []sink.Committable) error { return nil }

type namedUpserts struct{ upserts }

func (s namedUpserts) SinkName() string { return s.at }

// successor returns the version as it is read from its record, and the changes. The sink at "topic" has no stage.
func successor(t *testing.T, build tableProgram, last *versions.Version, o compat.Options) (*versions.Version, *runners.PlanDiff) {
	t.Helper()
	var p model.Pipeline
	stream := transforms.Create(&p, row{})
	build(stream, transforms.Table(stream, model.Name("a")), transforms.Table(stream, model.Name("b")))
	job, err := keygroup.NewJob(&p, 4, func(n *model.Node) bool {
		w, ok := n.Spec.(interface{ Writes() any })
		return ok && w.Writes() == upserts{at: "topic"}
	})
	if err != nil {
		t.Fatal(err)
	}
	v, diff, err := versions.NewSuccessor(job, last, o)
	if err == nil {
		v, err = versions.Decode(v.Encode())
	}
	if err != nil {
		t.Fatal(err)
	}
	return v, &runners.PlanDiff{App: "app", Checkpoint: 1, Changes: diff.Changes}
}

func TestUpgradesOfTablePipelines(t *testing.T) {
	x := model.Name("x")
	nothing := func(_, _, _ rows) {}
	rekey := func(c rows, opts ...model.Option) rows {
		return transforms.Map(c, func(r row) row { return row{Key: r.Value} }, opts...)
	}
	sum := func(c rows, opts ...model.Option) rows { return transforms.CombinePerKey(c, transforms.Sum, opts...) }
	sumOfA := func(_, a, _ rows) { sum(transforms.Reshuffle(a), x) }
	selects := func(label string) tableProgram {
		return func(s, _, _ rows) {
			transforms.PeriodicImpulse(s.Pipeline(), source.Periodic{Interval: time.Second})
			sum(rekey(s, model.Revision(plan.SelectionRevision+label)), x)
		}
	}
	calls := func(label string) tableProgram {
		return func(s, a, b rows) {
			selects(label)(transforms.Async(s, transforms.Calls{AtOnce: 1}, func(_ context.Context, r row) (row, error) { return r, nil }), a, b)
		}
	}
	keeps := func(names ...string) tableProgram {
		return func(s, _, _ rows) {
			var cells []state.Cell
			for _, name := range names {
				cells = append(cells, state.NewValue[int64](name))
			}
			transforms.DoKeyed(s, cells, func(context.Context, *transforms.Keyed[int64, int64], transforms.Output[row]) error { return nil }, x)
		}
	}
	writes := func(places ...string) tableProgram {
		return func(stream, a, _ rows) {
			for _, at := range places {
				if at == "stream" {
					transforms.Write(stream, upserts{at: at})
				} else {
					transforms.Write(rekey(a), upserts{at: at})
				}
			}
		}
	}
	for _, c := range []struct {
		name          string
		before, after tableProgram
		refusal, text string // in the error, and in the diff
	}{
		{name: "new aggregation", before: nothing, after: sumOfA, refusal: "existing rows of a"},
		{name: "new join", before: nothing, refusal: "existing rows of a", after: func(_, a, b rows) {
			transforms.Join(a, b, func(_, l, r int64) int64 { return l + r }, x)
		}},
		{name: "new side input", before: nothing, refusal: "existing rows of a", after: func(s, a, _ rows) {
			transforms.MapWith(s, transforms.AsMap(a), func(r row, _ transforms.MapView[int64, int64]) row { return r }, x)
		}},
		{name: "new published table", before: nothing, refusal: "existing rows of a", after: func(_, a, _ rows) { queries.Publish(a, "x", x) }},
		{name: "new sink with a helper", before: nothing, refusal: "existing rows of a", after: func(_, a, _ rows) { transforms.Write(rekey(a), upserts{at: "db"}, x) }},
		{name: "new sink without a stage", refusal: "existing rows of a",
			before: func(_, _, b rows) { transforms.Write(b, upserts{at: "db"}) },
			after: func(_, a, b rows) {
				transforms.Write(b, upserts{at: "db"})
				transforms.Write(a, upserts{at: "topic"}, x)
			}},
		{name: "new consumer of retractions", refusal: "existing rows of first",
			before: func(_, a, _ rows) { sum(a, model.Name("first")) },
			after:  func(_, a, _ rows) { sum(rekey(sum(a, model.Name("first"))), x) }},
		{name: "rewired input", before: sumOfA, refusal: "and now comes from b/", after: func(_, _, b rows) { sum(transforms.Reshuffle(b), x) }},
		{name: "other combiner", before: sumOfA, refusal: "combiner has changed", after: func(_, a, _ rows) {
			transforms.CombinePerKey(transforms.Reshuffle(a), transforms.Counting[int64], x)
		}},
		{name: "revision upstream", refusal: "revision has changed",
			before: func(_, a, _ rows) { sum(rekey(a), x) },
			after:  func(_, a, _ rows) { sum(rekey(a, model.Revision("2")), x) }},
		{name: "removed revision", refusal: "revision has changed",
			before: func(_, a, _ rows) { sum(rekey(a, model.Revision("2")), x) },
			after:  func(_, a, _ rows) { sum(a, x) }},
		{name: "renumbered function with a revision",
			before: func(_, a, _ rows) { sum(rekey(a, model.Revision("2")), x) },
			after:  func(s, a, _ rows) { rekey(s); sum(rekey(a, model.Revision("2")), x) }},
		{name: "added cell", text: "is new", before: keeps("a"), after: keeps("a", "b")},
		{name: "edited selection of a bounded input", refusal: "has been read already", before: selects("1"), after: selects("2")},
		{name: "edited selection after a call", refusal: "has been read already", before: calls("1"), after: calls("2")},
		{name: "new source", before: nothing, after: func(s, _, _ rows) {
			sum(transforms.Table(transforms.Create(s.Pipeline(), row{}), model.Name("c")), x)
		}},
		{name: "new table of an existing stream", before: nothing, text: "partial: its results omit", after: func(s, _, _ rows) {
			sum(transforms.Table(s, model.Name("c")), x)
		}},
		{name: "renamed origin", text: "renamed from first",
			before: func(_, a, _ rows) { sum(rekey(sum(a, model.Name("first"))), x) },
			after:  func(_, a, _ rows) { sum(rekey(sum(a, model.Name("second"), model.FormerName("first"))), x) }},
		{name: "inserted sink", before: writes("db", "topic"), after: writes("stream", "db", "topic"), text: "renamed from Write by key/Rows"},
		{name: "inserted ForEach",
			before: func(_, a, _ rows) { transforms.ForEachElement(a, ignore, model.WithRetractions()) },
			after: func(s, a, _ rows) {
				transforms.ForEachElement(s, ignore)
				transforms.ForEachElement(a, ignore, model.WithRetractions())
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			record := func(build tableProgram) *versions.Version {
				v, _ := successor(t, build, nil, compat.Options{})
				return v
			}
			for _, last := range []*versions.Version{record(c.after), withoutDescription(t, record(c.after))} {
				_, diff := successor(t, c.after, last, compat.Options{})
				if slices.ContainsFunc(diff.Changes, func(c runners.PlanChange) bool { return c.Verdict != runners.Kept || c.Partial != "" }) {
					t.Errorf("an unchanged program has changes:\n%v", diff)
				}
			}
			_, diff := successor(t, c.after, record(c.before), compat.Options{AllowChangedIO: true})
			err := diff.Err(c.refusal != "")
			if (err == nil) != (c.refusal == "") || !strings.Contains(diff.String(), cmp.Or(c.refusal, c.text)) || c.text == "" && strings.Contains(diff.String(), "partial:") {
				t.Errorf("the error is %v, and the diff:\n%v", err, diff)
			}
			if c.refusal == "" {
				return
			}
			next, diff := successor(t, c.after, record(c.before), compat.Options{AllowPartial: []string{"x"}})
			if diff.Err(false) != nil || !strings.Contains(diff.String(), "partial:") {
				t.Errorf("with -allow-partial, the diff is:\n%v", diff)
			}
			if _, diff = successor(t, c.after, next, compat.Options{}); diff.Err(false) != nil {
				t.Errorf("the next start needs a flag:\n%v", diff)
			}
		})
	}
}

// withoutDescription returns a record that has only the stages and the locations of v.
func withoutDescription(t *testing.T, v *versions.Version) *versions.Version {
	t.Helper()
	v.Description = nil
	v, err := versions.Decode(v.Encode())
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestAVersionWithoutADescriptionNeedsTheUnchangedProgramOnce(t *testing.T) {
	sum := func(c rows, name string) { transforms.CombinePerKey(c, transforms.Sum, model.Name(name)) }
	sums := func(names ...string) tableProgram {
		return func(s, _, _ rows) {
			for _, name := range names {
				sum(s, name)
			}
		}
	}
	sumOfSource := func(i int) tableProgram {
		return func(s, _, _ rows) { sum([]rows{s, transforms.Create(s.Pipeline(), row{})}[i], "x") }
	}
	writes := func(_, a, _ rows) { transforms.Write(a, upserts{at: "db"}, model.Name("first")) }
	for name, c := range map[string]struct {
		before, after tableProgram
		reason        string
	}{
		"added state":   {sums("y"), sums("y", "x"), "it is new"},
		"removed state": {sums("y", "x"), sums("y"), "its state would be dropped"},
		"other source":  {sumOfSource(0), sumOfSource(1), "it reads other sources"},
		"added sink": {writes, func(s, a, b rows) {
			writes(s, a, b)
			transforms.Write(a, upserts{at: "topic"}, model.Name("x"))
		}, "it is new"},
	} {
		t.Run(name, func(t *testing.T) {
			last, _ := successor(t, c.before, nil, compat.Options{})
			last = withoutDescription(t, last)
			_, diff := successor(t, c.after, last, compat.Options{})
			if err := diff.Err(true); err == nil || !strings.Contains(err.Error(), c.reason) || !strings.Contains(err.Error(), "run the unchanged program once") {
				t.Errorf("the edit gives %v", err)
			}
			if _, diff = successor(t, c.after, last, compat.Options{AllowPartial: []string{"x"}}); diff.Err(true) != nil {
				t.Errorf("with -allow-partial, the diff is:\n%v", diff)
			}

			described, diff := successor(t, c.before, last, compat.Options{})
			if err := diff.Err(false); err != nil {
				t.Fatal(err)
			}
			if _, diff = successor(t, c.after, described, compat.Options{}); strings.Contains(diff.String(), "no description") {
				t.Errorf("the second start gives:\n%v", diff)
			}
		})
	}
}

func TestAVersionWithoutADescriptionMayLackAHelper(t *testing.T) {
	writes := func(opts ...model.Option) tableProgram {
		return func(_, a, _ rows) {
			transforms.Write(transforms.Map(a, func(r row) row { return r }, opts...), upserts{at: "db"}, model.Name("out"))
		}
	}
	last, _ := successor(t, writes(transforms.KeepsKeys()), nil, compat.Options{})
	next, diff := successor(t, writes(), withoutDescription(t, last), compat.Options{})
	if err := diff.Err(false); err != nil || len(next.Stages) <= len(last.Stages) {
		t.Errorf("the error is %v, and the diff:\n%v", err, diff)
	}
}

func TestMirrorContinuesAVersionWithoutItsHelper(t *testing.T) {
	last, _ := successor(t, func(_, a, _ rows) {
		sqlio.Write(transforms.Changes(a), new(sql.DB), "t", sqlio.UpsertChanges("t", func(r row) row { return r }, "value"), sqlio.WriteOptions{})
	}, nil, compat.Options{})
	mirror := func(_, a, _ rows) {
		sqlio.Mirror(a, new(sql.DB), sqlio.MirrorOptions{Table: "t", Key: []string{"value"}})
	}
	for range 2 {
		next, diff := successor(t, mirror, last, compat.Options{})
		if last = next; diff.Err(false) != nil {
			t.Fatalf("the start needs a flag:\n%v", diff)
		}
	}
}

func ignore(context.Context, model.Element[row]) error { return nil }

func TestSinkWithAnotherNameGetsNoPendingOutput(t *testing.T) {
	writes := func(to sink.Sink[row]) tableProgram {
		return func(s, _, _ rows) { transforms.Write(s, to, model.Name("out")) }
	}
	current, _ := successor(t, writes(namedUpserts{upserts{at: "billing"}}), nil, compat.Options{})

	// These are the two stored forms of the name.
	const named, summarized = `"sinkNames":{"out":"billing"}`, `"consumers":{"out":[{"origins":["Create"],"sinkName":"billing"}]}`
	record := string(current.Encode())
	if !strings.Contains(record, named) || regexp.MustCompile(`"(places|destinations|consumers|queries)"`).MatchString(record) {
		t.Fatalf("the record is %s", record)
	}
	former, err := versions.Decode([]byte(strings.Replace(record, named, summarized, 1)))
	if err != nil {
		t.Fatal(err)
	}

	for _, last := range []*versions.Version{current, former} {
		for _, to := range []sink.Sink[row]{namedUpserts{upserts{at: "audit"}}, upserts{at: "audit"}} {
			_, diff := successor(t, writes(to), last, compat.Options{AllowChangedIO: true})
			if err := diff.Err(true); err == nil || !strings.Contains(err.Error(), "it was billing, and is now another sink") {
				t.Errorf("got %v", err)
			}
		}
	}
}
