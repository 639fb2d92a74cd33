package streamtest

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/testing/internal/variations"
)

// CheckVariations repeats the script's input as production could deliver it. [RunJob] does so by default, and [Run] with this
// option. The input is repeated:
//
//   - again, on a later date, and in other time zones
//   - with a restart after any step
//   - as one backlog, from the start and from each Elapse, and with a watermark that advances as early as it can
//   - in other orders that the watermark permits
//   - with several tasks per stage
//
// The test fails if the final results differ. The failure names the first transform that differs, its line, a key, the
// smallest such variation and the usual cause. Late input is omitted.
//
// Some results differ by definition, as docs/concepts/pace.md lists. The transforms downstream are compared in each variation
// in which their input is the same, and a side input that does not change exempts nothing. If the script changes the table of
// a lookup, the variations also run with a constant table. The test fails if one of the user's functions could not be compared
// in any variation of a kind that applies to it.
//
// The arguments name transforms whose results may differ. They also accept that the functions downstream are not checked.
//
// Each repetition calls the pipeline's functions again, except for sinks, ForEach and Print, and ends all sources at its end.
// It uses the last version of a [Job], without the script's own crashes and assertions.
//
// The variation of the time zone replaces time.Local for a moment. It first waits until no other test is running.
func CheckVariations(except ...string) Option {
	return func(o *options) {
		o.mayVary = except
		o.varyScripts = func(t testing.TB, p *model.Pipeline) error { return repeatScripts(t, p, except, variations.Check) }
	}
}

func report(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// repeatTables is the part of CheckContracts that compares runs.
func repeatTables(t testing.TB, s variations.Script) error {
	s.Version.ReadsBoundedSources = false
	return variations.CheckTables(t, s)
}

// repeatScripts passes the scripts of a pipeline to a check. The pipeline keeps its captures and metrics.
func repeatScripts(t testing.TB, p *model.Pipeline, except []string, check func(testing.TB, variations.Script) error) error {
	t.Helper()
	for _, m := range p.Metrics() {
		defer m.Restore(m.Snapshot())
	}

	// The test may have derived its elements from the real date.
	s := variations.Script{Start: initialProcessingTime.Time(), Date: time.Now().Round(0), Except: except}
	s.Version.ReadsBoundedSources = true
	s.Version.Build = func(into *model.Pipeline) error {
		*into = *withoutCaptures(p)
		return nil
	}
	play := playbackOf(p)
	for _, in := range play.inputs {
		elementType := reflect.TypeOf(in.values).Elem().Elem().Elem()
		s.Version.Sources = append(s.Version.Sources, scriptedjob.SourceDeclaration{Name: in.name, Type: elementType, Partitions: 1})
	}

	labels := play.describeSteps()
	byNumber := make([][]scriptedjob.Step, len(labels))
	for _, in := range play.inputs {
		for _, e := range in.events {
			i := e.step.number - 1
			byNumber[i] = append(byNumber[i], in.jobSteps(e, "["+labels[i]+"]")...)
		}
	}
	s.Steps = slices.Concat(byNumber...)
	return check(t, s)
}

// withoutCaptures returns a copy of p whose captures record nothing.
func withoutCaptures(p *model.Pipeline) *model.Pipeline {
	copied := p.Spread(func(*model.Node) any { return nil })
	for _, n := range copied.Nodes() {
		if _, isCapture := n.Spec.(interface{ beginStep(*jobResult) }); isCapture {
			n.Class = model.Fused
			n.Spec = engine.FuseFunc(func(*engine.Op, [][]any) any { return engine.Probe(func(*model.Meta, any) {}) })
		}
	}
	return copied
}

func (in *scriptInput) jobSteps(e event, label string) (steps []scriptedjob.Step) {
	s := scriptedjob.Step{Kind: scriptedjob.Append, Source: in.name, Label: label}
	switch e.kind {
	case addElementsEvent:
		for _, v := range reflect.ValueOf(in.values).Elem().Index(e.valuesIndex).Seq2() {
			s.Record = &scripted.Record{Time: e.at, Element: v.Addr().Interface()}
			steps = append(steps, s)
		}
		return steps
	case watermarkEvent:
		s.Record = &scripted.Record{Time: e.at, IsWatermark: true}
	case processingTimeEvent:
		s.Kind, s.Duration = scriptedjob.Elapse, e.processingTimeDelta
	case endOfInputEvent:
		s.Kind = scriptedjob.EndSource
	}
	return []scriptedjob.Step{s}
}
