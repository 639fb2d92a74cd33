package direct_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

// A socket is a non-replayable source.
type socket struct{ counter }

func (socket) Forgets() string { return "a socket has no past" }

// An atLeastOnceSink is a sink that cannot retract what it has sent.
type atLeastOnceSink struct{ book }

func (*atLeastOnceSink) Repeats() string { return "a mail that was sent may be sent again" }

func TestGuarantees(t *testing.T) {
	var p model.Pipeline
	kept := transforms.Read(&p, source.Source[int](&counter{n: 10}), model.Name("File"))
	lost := transforms.Read(&p, source.WithEventTime(source.Source[int](&socket{counter{n: 10}}),
		func(int) model.Timestamp { return 0 }, source.Monotonic()), model.Name("Socket"))
	endless := transforms.Read(&p, source.Source[int](&numbers{n: 10, unbounded: true}), model.Name("Queue"))
	nothing := func(context.Context, model.Element[int]) error { return nil }
	for name, c := range map[string]model.PCollection[int]{"kept": kept, "lost": lost} {
		transforms.Write(transforms.Reshuffle(c), &book{}, model.Name(name+" in a book"))
		transforms.Write(c, &atLeastOnceSink{}, model.Name(name+" by mail"))
		transforms.ForEachElement(c, nothing, model.Name(name+" for each"))
	}
	transforms.Write(transforms.Flatten(kept, lost), &book{}, model.Name("both in a book"))
	transforms.Write(transforms.Flatten(kept, endless), &book{}, model.Name("endless in a book"))

	again, past := "may be sent again", "Socket cannot be read again from a checkpoint: a socket has no past"
	done := "user code repeats its side effects since the last checkpoint"
	saved := map[string]runners.Guarantee{
		"kept in a book":    {Level: runners.ExactlyOnce, Why: "source positions"},
		"kept by mail":      {Level: runners.AtLeastOnce, Why: again},
		"kept for each":     {Level: runners.AtLeastOnce, Why: done},
		"lost in a book":    {Level: runners.AtMostOnce, Why: past},
		"lost by mail":      {Level: runners.NoGuarantee, Why: past + "; a mail that was sent may be sent again"},
		"lost for each":     {Level: runners.NoGuarantee, Why: past + "; " + done},
		"both in a book":    {Level: runners.AtMostOnce, Why: past},
		"endless in a book": {Level: runners.ExactlyOnce, Why: "source positions"},
	}
	inMemory := map[string]runners.Guarantee{
		"kept in a book":    {Level: runners.ExactlyOnce, Why: "or none is"},
		"lost by mail":      {Level: runners.AtLeastOnce, Why: again},
		"kept for each":     {Level: runners.AtMostOnce, Why: "cannot resume"},
		"endless in a book": {Level: runners.AtMostOnce, Why: "lost if the job fails"},
	}
	for dir, want := range map[string]map[string]runners.Guarantee{"": inMemory, "state": saved} {
		r := direct.Runner{Checkpoints: direct.Checkpoints{Dir: dir}}
		list, err := r.Guarantees(&p)
		if err != nil || len(list) != len(saved) {
			t.Fatalf("there are %d guarantees: %v", len(list), err)
		}
		for _, g := range list {
			w, ok := want[g.Sink]
			if ok && (g.Level != w.Level || !strings.Contains(g.Why, w.Why)) {
				t.Errorf("with state directory %q: %v; want %v: %v", dir, g, w.Level, w.Why)
			}
		}
		text, err := r.Explain(&p)
		if err != nil || !strings.Contains(text, "\nguarantees\n") || !strings.Contains(text, "  "+list[0].String()+"\n") {
			t.Errorf("the plan lists no guarantees: %v\n%s", err, text)
		}
	}
}

// A job's report and log state its delivery guarantees.
func TestJobReportsItsGuarantees(t *testing.T) {
	var p model.Pipeline
	c := transforms.Read(&p, source.Source[int](&counter{n: 10}))
	transforms.Write(c, &book{}, model.Name("Book"))
	transforms.Write(c, &atLeastOnceSink{}, model.Name("Mail"))
	log := newCapturingLogger()
	r := direct.Runner{Logger: log.Logger, Checkpoints: direct.Checkpoints{Dir: "/state", Every: time.Hour}.On(vfs.NewMem())}
	report, err := r.Run(t.Context(), &p)
	if err != nil {
		t.Fatal(err)
	}
	if g := report.Guarantees; len(g) != 2 || g[0].Level != runners.ExactlyOnce || g[1].Level != runners.AtLeastOnce {
		t.Errorf("the report is %v", g)
	}
	if log.count(`sink=Mail guarantee="at least once"`) != 1 || log.count("sink=Book guarantee") != 0 {
		t.Errorf("unexpected log:\n%s", log.lines.String())
	}
}

// Without checkpoints, the output of an unbounded input is never committed. A warning explains why no output appears.
func TestJobWarnsOfSinksWithoutVisibleOutput(t *testing.T) {
	stop := make(chan struct{})
	close(stop) // the warning is logged before the job handles the stop
	for _, endless := range []bool{true, false} {
		for _, dir := range []string{"", "/state"} {
			var p model.Pipeline
			transforms.Write(transforms.Read(&p, source.Source[int](&numbers{n: 10, unbounded: endless})), &book{})
			log := newCapturingLogger()
			r := direct.Runner{Logger: log.Logger, Stop: stop, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Hour}.On(vfs.NewMem())}
			if _, err := r.Run(t.Context(), &p); err != nil && err != runners.ErrStopped {
				t.Fatal(err)
			}
			if got, want := log.count("the input is unbounded: set a state directory") == 1, endless && dir == ""; got != want {
				t.Errorf("unbounded: %t, state directory %q, warned: %t\n%s", endless, dir, got, log.lines.String())
			}
		}
	}
}
