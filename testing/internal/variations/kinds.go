package variations

import (
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/pace"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// This file has a method for each kind of variation. It returns the report of the smallest one that makes a difference.

// maxPositions limits the steps at which a long script is restarted or reordered, so that the cost stays linear.
const maxPositions = 40

// positions returns the indexes of evenly spaced steps.
func (c *checker) positions() (indexes []int) {
	count := min(len(c.Steps), maxPositions)
	for i := range count {
		indexes = append(indexes, i*len(c.Steps)/count)
	}
	return indexes
}

const (
	repeatRemedy  = "a result must not depend on random numbers, the order of a map, or a variable outside its function; derive it from the element, sort the keys, or keep the variable in a state cell (package model/state)"
	dateRemedy    = "a function reads the clock, as time.Now and time.Since do; use the element's timestamp or a timer, or transforms.FilterByTime for a table"
	restartRemedy = "a checkpoint saves only state cells (package model/state), in their encoded form; move any counter, map or cache there from a variable or a field"
	backlogRemedy = "in a backlog, the watermark advances only after many elements, and processing time passes before them instead of between them; put transforms.OrderByTime before a function that sets event-time timers, and use event time instead of processing time"
	promptRemedy  = "a timer fires before a later element only if the watermark has passed it by then, which depends on the other input; put transforms.OrderByTime before a function with event-time timers or expiry"
	orderRemedy   = "elements arrive in any order that the watermark permits; put transforms.OrderByTime before a stateful function, sort grouped values, and break ties in comparisons"
	tasksRemedy   = "each task has only some of the keys, and tasks emit in any order; keep state in state cells instead of variables, make a combiner's Merge agree with its Add, and break ties in comparisons"
	sinkRemedy    = "different rows have the same key in this sink, so the last one to arrive wins; add the missing column to the sink's key, or choose one row per key before the sink, as transforms.LatestPerKey does"
)

func (c *checker) varyPaceAndOrder() error {
	return firstError(c.backlog, c.promptWatermarks, c.restarts, c.otherOrders, c.severalTasks)
}

func repetition(steps []step) variation {
	return variation{circumstance: "when the same script runs again", remedy: repeatRemedy, steps: steps}
}

func (c *checker) repeated() error { return c.try(repetition(c.Steps)) }

// laterDate shifts only package time. Processing time stays, so that nothing differs by definition.
func (c *checker) laterDate() (report error) {
	const day, timeOfDay = 24 * time.Hour, 13*time.Hour + 17*time.Minute + 7*time.Second
	for _, days := range []time.Duration{4000, 400, 40, 1} {
		shorter := c.try(variation{
			circumstance: fmt.Sprintf("when the script runs on a later date, at %s", c.Date.Add(days*day+timeOfDay).UTC().Format(time.RFC3339)),
			remedy:       dateRemedy,
			steps:        c.Steps,
			dateShift:    days*day + timeOfDay,
		})
		if shorter == nil {
			break
		}
		report = shorter
	}
	return report
}

// restarts uses prompt watermarks. Elements that wait for one could otherwise all reach a function in the last process, also
// because each restart resets the idleness of partitions.
func (c *checker) restarts() error {
	raises, _ := c.raises()
	restartingAfter := func(positions ...int) (steps []step) {
		for i, s := range c.Steps {
			if raise, exists := raises[i]; exists {
				steps = append(steps, raise)
			}
			if steps = append(steps, s); slices.Contains(positions, i) {
				steps = append(steps, step{Kind: scriptedjob.Restart})
			}
		}
		return steps
	}
	prompt := *c
	if err := prompt.use(restartingAfter()); err != nil {
		return err
	}
	restartAfter := func(circumstance string, positions ...int) error {
		return prompt.try(variation{circumstance: circumstance, kind: restartKind, remedy: restartRemedy, changes: pace.Pace, steps: restartingAfter(positions...)})
	}
	return c.atFewestPositions("with a restart after ", restartAfter)
}

// atFewestPositions tries a change at all steps in one run. If that makes a difference, it looks for one step that suffices.
func (c *checker) atFewestPositions(prefix string, try func(circumstance string, positions ...int) error) error {
	everywhere := try(prefix+"every step", c.positions()...)
	if everywhere == nil {
		return nil
	}
	for _, i := range c.positions() {
		if once := try(prefix+c.Steps[i].Label, i); once != nil {
			return once
		}
	}
	return everywhere
}

// backlog also starts one wherever time passes. Only such a backlog delays the input for state that already exists, and that may
// expire meanwhile.
func (c *checker) backlog() error {
	for _, i := range c.positions() {
		if i > 0 && c.Steps[i].Kind != scriptedjob.Elapse {
			continue
		}
		if report := c.backlogFrom(i); report != nil {
			return report
		}
	}
	return nil
}

func (c *checker) backlogFrom(first int) error {
	last := len(c.Steps) - 1
	if last <= first {
		return nil
	}
	report := c.tryBacklog(first, last)
	for stride := len(c.Steps) / 2; report != nil && stride > 0; {
		if stride >= last-first {
			stride /= 2
		} else if shorter := c.tryBacklog(first, last-stride); shorter != nil {
			report, last = shorter, last-stride
		} else if shorter := c.tryBacklog(first+stride, last); shorter != nil {
			report, first = shorter, first+stride
		} else {
			stride /= 2
		}
	}
	return report
}

// tryBacklog lets the time of some steps pass first, and then delivers their records before any watermark.
func (c *checker) tryBacklog(first, last int) error {
	outage := step{Kind: scriptedjob.Elapse}
	var records []step
	for _, s := range c.Steps[first : last+1] {
		outage.Duration += s.Duration
		if s.Kind != scriptedjob.Elapse {
			records = append(records, s)
		}
	}

	// A backlog of a few last records may be compared where the whole one cannot, but is no substitute for it.
	var covers kind
	if first == 0 {
		covers = backlogKind
	}

	begin, end := step{Kind: scriptedjob.BeginBacklog}, step{Kind: scriptedjob.EndBacklog}
	return c.try(variation{
		circumstance:    fmt.Sprintf("when the input from %s to %s is read as one backlog", c.Steps[first].Label, c.Steps[last].Label),
		kind:            covers,
		remedy:          backlogRemedy,
		ignoresIdleness: true, // a partition with a backlog is never idle
		changes:         pace.Pace | pace.Clock,
		steps:           slices.Concat(c.Steps[:first], []step{begin, outage}, records, []step{end}, c.Steps[last+1:]),
	})
}

// raises returns, by the index of a step, the highest watermark that makes none of the remaining records late. It also returns
// the script with only the last of them for each source, after its record.
func (c *checker) raises() (raises map[int]step, afterLast []step) {
	raises = map[int]step{}
	earliest := map[string]model.Timestamp{}
	afterLast = slices.Clone(c.Steps)
	for i, s := range slices.Backward(c.Steps) {
		reading := c.baseline.job.ReadingOf(s.Record)
		if !reading.MayBeReordered || reading.IsBatch {
			continue
		}
		at, hasLater := earliest[s.Source]
		if !hasLater || reading.Timestamp < at {
			earliest[s.Source] = reading.Timestamp
		}
		raises[i] = step{Kind: scriptedjob.RaiseWatermark, Source: s.Source, Record: &scripted.Record{Time: earliest[s.Source]}}
		if !hasLater {
			afterLast = slices.Insert(afterLast, i+1, raises[i])
		}
	}
	return raises, afterLast
}

// promptWatermarks is the opposite of a backlog. A short script needs it, because its watermark trails its few records.
func (c *checker) promptWatermarks() error {
	raises, afterLast := c.raises()

	// All runs must reach the same last watermark, on which results such as those of DetectSilence depend.
	raised := *c
	if err := raised.use(afterLast); err != nil {
		return err
	}
	raiseBefore := func(circumstance string, positions ...int) error {
		steps := slices.Clone(afterLast)
		for _, i := range positions {
			if raise, exists := raises[i]; exists {
				steps = slices.Insert(steps, slices.Index(steps, c.Steps[i]), raise)
			}
		}
		return raised.try(variation{circumstance: circumstance, kind: promptKind, remedy: promptRemedy, changes: pace.Pace, steps: steps})
	}
	return c.atFewestPositions("when the watermark advances before ", raiseBefore)
}

// otherOrders moves each record ahead by one other record, and as far as it can go.
func (c *checker) otherOrders() error {
	for _, i := range c.positions() {
		targets := c.overtakenBy(i)
		if len(targets) == 0 {
			continue
		}
		if report := c.tryOrder(i, targets[0]); report != nil {
			return report
		}
		if len(targets) == 1 || c.tryOrder(i, targets[len(targets)-1]) == nil {
			continue
		}
		for _, to := range targets[1:] {
			if report := c.tryOrder(i, to); report != nil {
				return report
			}
		}
	}
	return nil
}

// arrives reports whether the job receives a record in s. It does not receive the changes of a lookup's table.
func (c *checker) arrives(s step) bool {
	return s.Kind == scriptedjob.Append && !s.Record.IsWatermark && !c.baseline.job.ChangesLookup(s)
}

// overtakenBy returns the indexes of the records that may arrive after that of step i, the nearest first.
func (c *checker) overtakenBy(i int) (indexes []int) {
	moved := c.Steps[i]
	if !c.arrives(moved) {
		return nil
	}
	later := c.baseline.job.ReadingOf(moved.Record)
	for j, s := range slices.Backward(c.Steps[:i]) {
		if !c.arrives(s) {
			continue
		}

		// Records with equal timestamps have only their partition to order them.
		earlier := c.baseline.job.ReadingOf(s.Record)
		maySwap := earlier.MayBeReordered && later.MayBeReordered && earlier.Timestamp != later.Timestamp && earlier.Timestamp >= later.Watermark
		if s.Source == moved.Source && s.Partition == moved.Partition && !maySwap {
			break
		}
		indexes = append(indexes, j)
	}
	return indexes
}

func (c *checker) tryOrder(from, to int) error {
	return c.try(variation{
		circumstance: fmt.Sprintf("when %s arrives before %s", c.Steps[from].Label, c.Steps[to].Label),
		kind:         orderKind,
		remedy:       orderRemedy,
		changes:      pace.Order | pace.Pace | pace.Clock,
		steps:        slices.Concat(c.Steps[:to], c.Steps[from:from+1], c.Steps[to:from], c.Steps[from+1:]),
	})
}

func (c *checker) severalTasks() error {
	for _, tasks := range []int{2, 5} {
		report := c.try(variation{
			circumstance: fmt.Sprintf("with %d tasks per stage", tasks),
			kind:         tasksKind,
			remedy:       tasksRemedy,
			changes:      pace.Order | pace.Pace,
			steps:        c.Steps,
			parallelism:  tasks,
		})
		if report != nil {
			return report
		}
	}
	return nil
}
