package diagnostics

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/triggers"
)

// WarningLogger logs problems found in a job's reports: dropped elements, and results that wait for a watermark that
// never advances. It logs each problem once, and again when it has grown.
type WarningLogger struct {
	log      *slog.Logger
	pipeline *model.Pipeline
	// loggedDropCounts is the number of dropped elements last logged, by transform.
	loggedDropCounts map[string]int64
	stallDetectors   []*stallDetector
}

// NewWarningLogger returns a WarningLogger for a job that executes p.
func NewWarningLogger(p *model.Pipeline, log *slog.Logger) *WarningLogger {
	return &WarningLogger{log: log, pipeline: p, loggedDropCounts: map[string]int64{}, stallDetectors: newStallDetectors(p)}
}

// Check logs the warnings for a report of an unbounded job. Calls should be a few seconds apart, so that a source's
// watermark has time to advance after its first elements before it is reported as stalled.
func (w *WarningLogger) Check(report runners.Report) {
	w.CheckDroppedElements(report)
	for _, s := range w.stallDetectors {
		s.observe(report)
		if s.stalledCount == 2 && !s.logged {
			s.logged = true
			advice := "give its elements event times and watermarks with source.WithEventTime, or source.WithWatermarks if they already have timestamps, " +
				"and IdleAfter or FollowClock if some splits have no elements; or give the windows a count or processing-time Trigger"
			if isSQL(s.source) {
				advice = "check the column of WATERMARK FOR, and set idle_timeout or follow_clock if some partitions have no rows; or add EMIT AFTER DELAY to the query"
			}
			w.log.Warn("results are blocked by a watermark that does not move, although the source has emitted elements",
				"source", titleOf(s.source), "at", s.source.Site.String(), "waiting", s.describeAggregations(), "to do", advice)
		}
	}
}

// CheckDroppedElements logs only the warnings about dropped elements. Unlike Check, it is valid for a report that
// covers only some key groups.
func (w *WarningLogger) CheckDroppedElements(report runners.Report) {
	w.logDroppedElements(report.ThisAttempt(), 2)
}

// End logs the warnings from the final report that have not been logged yet.
func (w *WarningLogger) End(report runners.Report) {
	w.logDroppedElements(report.ThisAttempt(), 1)
	for _, n := range w.pipeline.Nodes() {
		if summary := outOfOrdernessSummary(n); summary != "" && report.ThisAttempt().Grouping(n.Name).Dropped > 0 && !acceptsDrops(n) {
			w.log.Info("late elements under each out-of-orderness setting", "transform", n.Name, "sources", summary)
		}
		if g := report.Grouping(n.Name); report.State == runners.Finished && g.DroppedRestored > 0 && !acceptsDrops(n) {
			w.log.Warn("late elements dropped before the last restart are missing from the results",
				"before", g.DroppedRestored, "total", g.Dropped, "transform", n.Name, "at", n.Site.String())
		}
	}
}

// logDroppedElements logs how many elements each transform dropped. It logs the same transform again only when the
// count has grown by the given factor. It omits late elements that the program receives through a [model.LateData]
// output. Of expected drops, it logs only the retractions.
func (w *WarningLogger) logDroppedElements(report runners.Report, times int64) {
	news := func(n *model.Node, what string, dropped int64) bool {
		key := what + " " + n.Name
		if previous := w.loggedDropCounts[key]; dropped <= previous || dropped < times*previous {
			return false
		}
		w.loggedDropCounts[key] = dropped
		return true
	}
	for _, n := range w.pipeline.Nodes() {
		if g := report.Grouping(n.Name); !acceptsDrops(n) && news(n, "late", g.Dropped) {
			keep := "a model.LateData receives the dropped elements, and model.ExpectDrops accepts the loss"
			if isSQL(n) {
				keep = sqlLateRowsAdvice
			}
			w.log.Warn("elements were dropped as too late", "dropped", g.Dropped, "of", g.Dropped+g.OnTime+g.Late,
				"transform", titleOf(n), "at", n.Site.String(), "to do", lateDataAdvice(n)+"; "+keep)
		}
		if g := report.Grouping(n.Name); !hasLateDataOutput(n) && news(n, "retractions", g.DroppedRetractions) {
			w.log.Warn("retractions were dropped as too late, so results may keep values that were changed or deleted",
				"retractions", g.DroppedRetractions, "transform", n.Name, "at", n.Site.String(), "to do", droppedRetractionAdvice(n))
		}
		for _, x := range report.Unmatched {
			if x.Name == n.Name && news(n, "unmatched", x.Retractions) {
				w.log.Warn("retractions match no earlier element, so results may keep values that were changed or deleted",
					"retractions", x.Retractions, "transform", n.Name, "at", n.Site.String(),
					"upstream functions", describeUpstreamFunctions(n), "to do", engine.UnmatchedRetractionAdvice)
			}
		}
		for _, x := range report.Windowless {
			if x.Name == n.Name && news(n, "windowless", x.Elements) {
				w.log.Info("elements were dropped: their WindowFn assigned no window", "dropped", x.Elements,
					"transform", n.Name, "at", n.Site.String(),
					"to do", "nothing, if the windows are meant to have gaps; otherwise assign each element a window")
			}
		}
	}
}

// WarnHotKey warns about a key with a large share of the elements of n.
func (w *WarningLogger) WarnHotKey(n *model.Node, key string, part float64) {
	w.log.Warn("one key has a large share of the elements, and a single task processes all of them",
		"key", key, "part", fmt.Sprintf("%.0f%%", 100*part), "transform", titleOf(n), "at", n.Site.String(), "to do", hotKeyAdvice(n))
}

// hotKeyAdvice returns the remedy for a hot key of n.
func hotKeyAdvice(n *model.Node) string {
	if isSQL(n) {
		return sqlHotKeyAdvice
	}
	if advice := hotKeyAdviceOfSink(n); advice != "" {
		return advice
	}
	emitsMultiplePanes := func(c *model.Collection) bool { return !engine.EmitsSinglePane(c.Windowing) }
	if engine.CanSpreadKeys(n) && !slices.ContainsFunc(n.Inputs, emitsMultiplePanes) {
		return "transforms.SpreadHotKeys upstream of the join lets all tasks work on the key"
	}
	return "nothing, if the job keeps up; otherwise drop elements that need no grouping, such as those with an empty key, or choose more selective keys, " +
		"or use a combine if possible: it pre-aggregates elements before the shuffle"
}

// hotKeyAdviceOfSink returns a sink's own remedy if n is the shuffle that the sink has added, or else "".
func hotKeyAdviceOfSink(n *model.Node) string {
	if len(n.Outputs) == 0 {
		return ""
	}
	for _, consumer := range n.Outputs[0].Consumers {
		spec, isSink := consumer.Node.Spec.(interface{ Writes() any })
		if !isSink {
			continue
		}
		if sink, ok := spec.Writes().(interface{ HotKeyAdvice() string }); ok {
			return sink.HotKeyAdvice()
		}
	}
	return ""
}

// acceptsDrops reports whether the program receives or expects the elements that n drops.
func acceptsDrops(n *model.Node) bool { return n.ExpectsDrops || hasLateDataOutput(n) }

// hasLateDataOutput reports whether the elements that n drops go to a LateData.
func hasLateDataOutput(n *model.Node) bool {
	return slices.ContainsFunc(n.Outputs, func(c *model.Collection) bool { return c.Late })
}

// A stallDetector tracks an unbounded source whose watermark may never advance, and the downstream transforms whose
// results depend on that watermark.
type stallDetector struct {
	source       *model.Node
	aggregations []*model.Node
	stalledCount int // consecutive stalled observations
	logged       bool
}

// observe updates the count of consecutive reports in which the source has sent elements but has no watermark.
func (s *stallDetector) observe(report runners.Report) {
	at := slices.IndexFunc(report.Sources, func(x runners.SourceReport) bool { return x.Name == s.source.Name })
	isStalled := at >= 0 && report.Sources[at].Elements > 0 && report.Sources[at].Watermark == model.MinTimestamp
	if !isStalled {
		s.stalledCount = 0
		return
	}
	s.stalledCount++
}

// describeAggregations lists the aggregations and their source locations.
func (s *stallDetector) describeAggregations() string {
	var list []string
	for _, n := range s.aggregations {
		list = append(list, fmt.Sprintf("%s (%v)", n.Name, n.Site))
	}
	return strings.Join(list, ", ")
}

// newStallDetectors returns a stallDetector for each unbounded source of p that has windows downstream.
func newStallDetectors(p *model.Pipeline) (all []*stallDetector) {
	for _, n := range p.Nodes() {
		for _, src := range unboundedSources(watermarkInputs(n)) {
			i := slices.IndexFunc(all, func(s *stallDetector) bool { return s.source == src })
			if i < 0 {
				i = len(all)
				all = append(all, &stallDetector{source: src})
			}
			all[i].aggregations = append(all[i].aggregations, n)
		}
	}
	return all
}

// unboundedSources returns the unbounded sources upstream of cs.
func unboundedSources(cs []*model.Collection) []*model.Node {
	return slices.DeleteFunc(upstreamSources(cs), func(n *model.Node) bool { return !isUnbounded(n) })
}

// watermarkInputs returns the inputs whose watermarks must advance before transform n can produce results. The inputs
// of an aggregation and side inputs are included, unless their trigger can fire before the end of the window.
func watermarkInputs(n *model.Node) (inputs []*model.Collection) {
	switch {
	case n.Traits.AwaitsTime:
		return n.Inputs
	case n.Traits.AwaitsWindows:
		inputs = n.Inputs
	case n.Traits.LooksUp:
		inputs = n.Inputs[1:]
	}
	return slices.DeleteFunc(slices.Clone(inputs), func(c *model.Collection) bool {
		return !needsWatermark(c.Windowing.Strategy.Trigger)
	})
}

// needsWatermark reports whether trigger t cannot fire before the watermark reaches the end of the
// window. For an unknown trigger it returns false.
func needsWatermark(t model.Trigger) bool {
	switch t := t.(type) {
	case nil, triggers.Default:
		return true
	case triggers.AfterWatermark:
		return t.Early == nil
	case triggers.Repeatedly:
		return needsWatermark(t.Trigger)
	case triggers.AfterAll:
		return slices.ContainsFunc(t, needsWatermark)
	case triggers.AfterEach:
		return needsWatermark(t[0])
	case triggers.AfterAny:
		return !slices.ContainsFunc(t, func(part model.Trigger) bool { return !needsWatermark(part) })
	case triggers.OrFinally:
		return needsWatermark(t.Main) && needsWatermark(t.Until)
	}
	return false
}
