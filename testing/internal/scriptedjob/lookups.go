package scriptedjob

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sourcecontract/untyped"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// This file replaces the tables of lookups. The records of such an input only change the table. The program's own connector
// decides when to fetch the rows.
//
// A script can add rows only after the job has started, whereas a real table has rows before. The first load therefore waits
// for the first step that could show its result.

func (in *input) isLookup() bool { return in.description.Lookup != nil && in.isReplaced() }

// IsLookup reports whether n is the source of a replaced lookup, which emits one element for each load.
func IsLookup(n *model.Node) bool {
	spec, isSource := n.Spec.(engine.SourceSpec)
	if !isSource {
		return false
	}
	s, isReplaced := source.As[*replacedSource](spec.Reads())
	return isReplaced && s.inputs[0].isLookup()
}

// ChangesLookup reports whether s adds or deletes a row of a lookup's table.
func (j *Job) ChangesLookup(s Step) bool {
	isTarget := func(in *input) bool { return in.isLookup() && in.declaration.Name == s.Source }
	return s.Kind == Append && j.process != nil && slices.ContainsFunc(j.process.inputs, isTarget)
}

// ChangesQueriesOf reports whether s adds or deletes a row of a table that n queries by key.
func (j *Job) ChangesQueriesOf(s Step, n *model.Node) bool {
	isTarget := func(in *input) bool { return in.node.Name == n.Name && in.declaration.Name == s.Source }
	return n.Class != model.Source && j.ChangesLookup(s) && slices.ContainsFunc(j.process.inputs, isTarget)
}

// PrecedesFirstLoad reports whether s, as the next step, sets the initial rows of a lookup's table.
func (j *Job) PrecedesFirstLoad(s Step) bool { return j.ChangesLookup(s) && !j.mayLoad[s.Source] }

// LongestLookupPeriod returns the time after which all lookups of whole tables have loaded a change.
func (j *Job) LongestLookupPeriod() time.Duration { return j.longestLookupPeriod }

// withFetches returns the context in which the lookups fetch the rows of the script.
func (p *process) withFetches(ctx context.Context) context.Context {
	for _, in := range p.inputs {
		if in.isLookup() {
			table := p.job.partitions[in.declaration.Name][0]
			ctx = scripted.WithFetch(ctx, in.description.Lookup, func(ctx context.Context) (any, error) { return in.load(ctx, table.Records) })
		}
	}
	return ctx
}

// loadBefore performs the first load of the lookups that the step needs.
func (p *process) loadBefore(s Step) error {
	hasLoads := false
	for _, in := range p.inputs {
		if in.isLookup() && !p.job.mayLoad[in.declaration.Name] && p.needsLookup(s, in) {
			p.job.mayLoad[in.declaration.Name] = true
			hasLoads = true
		}
	}
	if !hasLoads {
		return nil
	}
	return p.runUntil(p.job.elapsed)
}

func (p *process) needsLookup(s Step, lookup *input) bool {
	if s.Kind != Append {
		return true
	}
	if p.job.ChangesLookup(s) {
		return false
	}

	hasRecord := p.downstreamOf(func(in *input) bool { return in.declaration.Name == s.Source })
	if lookup.node.Class != model.Source {
		return hasRecord(lookup.node.Inputs[0])
	}
	hasRows := p.downstreamOf(func(in *input) bool { return in == lookup })
	return slices.ContainsFunc(p.pipeline.Nodes(), func(n *model.Node) bool {
		return n.Traits.LooksUp && hasRecord(n.Inputs[0]) && slices.ContainsFunc(n.Inputs[1:], hasRows)
	})
}

// downstreamOf returns a predicate for the collections that derive from the selected inputs.
func (p *process) downstreamOf(isSelected func(*input) bool) func(*model.Collection) bool {
	isReached := map[*model.Node]bool{}
	for _, in := range p.inputs {
		isReached[in.node] = isReached[in.node] || isSelected(in)
	}
	isDownstream := func(c *model.Collection) bool { return isReached[c.Producer] }
	for _, n := range p.pipeline.Nodes() {
		isReached[n] = isReached[n] || slices.ContainsFunc(n.Inputs, isDownstream)
	}
	return isDownstream
}

// A lookupSource is the program's own source of loads, on the clock of the script.
type lookupSource struct{ of *replacedSource }

func (s lookupSource) Bounded() bool { return s.of.Bounded() }

func (s lookupSource) Splits(ctx context.Context, hint int) ([]source.Split, error) {
	return s.of.original.Splits(ctx, hint)
}

func (s lookupSource) Open(ctx context.Context, split source.Split) (source.Reader[reflect.Value], error) {
	r, err := untyped.Open(ctx, s.of.original.Reads(), split)
	if err != nil {
		return nil, err
	}
	job := s.of.process.job
	return &lookupReader{Reader: r, job: job, table: job.partitions[s.of.inputs[0].declaration.Name][0]}, nil
}

// A lookupReader omits most loads of a table that has not changed, so that a month takes few more of them than a minute. The
// remaining loads keep their times.
type lookupReader struct {
	source.Reader[reflect.Value]
	job   *Job
	table *scripted.Partition
	// loadedChanges is the number of the table's records at the last load.
	loadedChanges int
	// period is the time between two loads, or 0 before the first one.
	period   time.Duration
	nextLoad model.Timestamp
}

func (r *lookupReader) Read(ctx context.Context, limit int, emit func(*reflect.Value, model.Timestamp)) (source.Status, error) {
	if !r.job.mayLoad[r.table.Input] {
		return source.Status{ResumeAfter: r.job.pollInterval()}, nil
	}

	now := model.TimestampOf(r.job.Now())
	var err error
	if r.period == 0 {
		err = r.load(ctx, now, limit, emit)
	} else if now >= r.nextLoad {
		err = r.load(ctx, now.Add(-(now.Sub(r.nextLoad) % r.period)), limit, emit)
	}
	r.setClock(now)

	untilLoad := max(r.nextLoad.Sub(now), time.Microsecond)
	switch {
	case r.unloadedChanges() > 0:
		return source.Status{ResumeAfter: untilLoad}, err
	case r.table.Ended:
		return source.Status{Done: true}, err
	}
	return source.Status{ResumeAfter: max(untilLoad, r.job.pollInterval())}, err
}

// load reads at the given time. A load takes no time, so that Elapse by one period includes the next load.
func (r *lookupReader) load(ctx context.Context, at model.Timestamp, limit int, emit func(*reflect.Value, model.Timestamp)) error {
	r.setClock(at)
	if _, err := r.Reader.Read(ctx, limit, emit); err != nil {
		return err
	}
	r.loadedChanges = len(r.table.Records)

	// The connector starts its pause with the read that follows a load.
	status, err := r.Reader.Read(ctx, 0, emit)
	r.period = status.ResumeAfter
	r.nextLoad = at.Add(r.period)
	r.job.longestLookupPeriod = max(r.job.longestLookupPeriod, r.period)
	return err
}

func (r *lookupReader) setClock(now model.Timestamp) {
	if clocked, ok := source.As[source.Clocked](r.Reader); ok {
		clocked.AdvanceProcessingTime(now)
	}
}

func (r *lookupReader) unloadedChanges() int { return len(r.table.Records) - r.loadedChanges }

func (r *lookupReader) status() string {
	if r.unloadedChanges() == 0 {
		return "the lookup has loaded all changes"
	}
	text := "the lookup has not loaded " + plural.Format(r.unloadedChanges(), "change")
	if r.period == 0 {
		return text + "; its first load comes with the next step"
	}
	return fmt.Sprintf("%s; its next load is in %v", text, r.nextLoad.Sub(model.TimestampOf(r.job.Now())))
}
