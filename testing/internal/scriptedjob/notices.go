package scriptedjob

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/internal/util/timestats"
	"github.com/millrace/millrace/internal/warncode"
	"github.com/millrace/millrace/model"
)

// A Notice is a fault that does not stop the job: data warnings of one code, or elements that one transform has dropped
// or could not sort.
type Notice struct {
	Subject
	Count int64
	// IsAccepted is set if the program receives or expects the dropped elements.
	IsAccepted bool

	warning datawarning.Summary
	site    model.Site
}

// A Subject identifies the notices that are counted together. Exactly one field is set.
type Subject struct{ Code, Transform, Sorter string }

func (n Notice) String() string {
	if n.Sorter != "" {
		return fmt.Sprintf("%v: %s cannot sort %s behind the watermark", n.site, n.Sorter, plural.Format(n.Count, "record"))
	}
	if n.Code == "" {
		return fmt.Sprintf("%v: %s has dropped %s as too late", n.site, n.Transform, plural.Format(n.Count, "element"))
	}
	return fmt.Sprintf("the job has reported the data warning %s: %s\n%s %s", n.Code, n.warning.Example, n.warning.Cause, n.warning.Remedy)
}

// noticeCounts has the number of occurrences of each subject in the life of a job.
type noticeCounts map[Subject]int64

// TakeNotices returns the notices since the previous call. It omits those that a process repeats when it reads the input after
// its checkpoint again.
func (j *Job) TakeNotices() (fresh []Notice) {
	p := j.process
	if p == nil {
		return nil
	}
	totals := p.totalNotices()
	for _, n := range p.notices() {
		n.Count = totals[n.Subject] - j.takenNotices[n.Subject]
		countsFrom1970 := n.Code == warncode.EventTimeImplausible.String() && !p.hasOddTime
		if n.Count > 0 && !countsFrom1970 {
			fresh = append(fresh, n)
		}
	}
	j.takenNotices = totals
	return fresh
}

// totalNotices adds the notices of p to those that precede the checkpoint which it has restored.
func (p *process) totalNotices() noticeCounts {
	totals := noticeCounts{}
	maps.Copy(totals, p.restoredNotices)
	for _, n := range p.notices() {
		totals[n.Subject] += n.Count
	}
	return totals
}

func (p *process) notices() (all []Notice) {
	for _, w := range datawarning.Of(p.pipeline).List() {
		all = append(all, Notice{Subject: Subject{Code: w.Code}, Count: w.Count, warning: w})
	}
	return slices.Concat(all, p.unsortedRecords(), p.drops())
}

// drops returns a notice for each transform that has dropped elements in this process.
func (p *process) drops() (all []Notice) {
	dropped := map[*model.Node]int64{}
	for _, op := range p.ops {
		dropped[op.Node] += op.Counts.Dropped
	}
	for _, n := range p.pipeline.Nodes() {
		if dropped[n] == 0 {
			continue
		}
		all = append(all, Notice{Subject: Subject{Transform: n.Name}, Count: dropped[n], IsAccepted: expectsDrops(n), site: n.Site})
	}
	return all
}

func expectsDrops(n *model.Node) bool {
	return n.ExpectsDrops || slices.ContainsFunc(n.Outputs, func(c *model.Collection) bool { return c.Late })
}

// A timeWatcher is the [engine.Interceptor] that tells event times in a wrong unit from those of a test that counts from 1970.
// Production warns of both.
type timeWatcher struct {
	// hasOddTime is set once an implausible time was not a round one.
	hasOddTime bool
}

func (*timeWatcher) WrapInput(_ *engine.Op, _ int, emit any) any { return emit }

func (w *timeWatcher) WatchOutput(op *engine.Op, _ int) func(*model.Meta, any) {
	if op.Node.Class != model.Source && !op.Node.Traits.Retimes {
		return nil
	}
	return func(m *model.Meta, _ any) {
		t := m.Timestamp
		if t > 0 && t < model.EndOfGlobalWindow && !timestats.IsPlausible(t) && !isRoundTimeOf1970(t) {
			w.hasOddTime = true
		}
	}
}

// isRoundTimeOf1970 reports whether t has too few digits for a Unix time that was read in a smaller unit.
func isRoundTimeOf1970(t model.Timestamp) bool {
	if t.Time().UTC().Year() > 1970 {
		return false
	}
	switch since := t.Sub(0); {
	case since < time.Minute:
		return since%time.Millisecond == 0
	case since < time.Hour:
		return since%time.Second == 0
	default:
		return since%(24*time.Hour) == 0
	}
}
