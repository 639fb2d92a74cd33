package status

import (
	"cmp"
	"encoding/json"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/util/buildinfo"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// A pageView is the payload that the page receives every second. Only the page depends on its format.
type pageView struct {
	Program processInfo `json:"program"`
	// Report is the job's report, with a limited number of splits per source. Splits counts all splits of each source.
	Report     runners.Report  `json:"report"`
	Splits     []splitCounts   `json:"splits"`
	Complete   model.Timestamp `json:"complete"`
	LastCommit time.Time       `json:"lastCommit,omitzero"`
	Progress   roundedFloat    `json:"progress"`
	History    historySummary  `json:"history"`
	Upgrades   bool            `json:"upgrades,omitempty"`
}

type splitCounts struct {
	All       int          `json:"all"`
	Silent    int          `json:"silent"`
	Idle      int          `json:"idle"`
	PerSecond roundedFloat `json:"perSecond"`
}

// The maximum number of splits in a view: per source, and approximately in total.
const (
	maxSplitsPerSource = 48
	maxSplitsPerView   = 192
)

func newPageView(p processInfo, r runners.Report, history historySummary) pageView {
	v := pageView{Program: p, Report: r, Complete: committedWatermark(r), LastCommit: lastCommitTime(r), Progress: roundedFloat(inputProgress(r)), History: history, Upgrades: isWaitingForUpgrade(r)}
	if r.Member != nil {
		member := *r.Member
		member.KeyGroups, v.Report.Member = ownedKeyGroups(r), &member
		if r.State != runners.Running {
			member.Standbys = nil
		}
	}
	v.Report.Sources = slices.Clone(r.Sources)
	for i, source := range r.Sources {
		v.Splits = append(v.Splits, countSplits(source.Splits))
		v.Report.Sources[i].Splits = mostLaggingSplits(source.Splits, min(maxSplitsPerSource, max(3, maxSplitsPerView/len(r.Sources))))
	}
	return v
}

// encodeEvent encodes the view as a server-sent event. The JSON has no line breaks, so user text cannot terminate the
// event.
func (v pageView) encodeEvent() []byte {
	data, err := json.Marshal(v)
	if err != nil {
		diagnostic := runners.Diagnostic{Severity: runners.SeverityWarning, Stage: -1, What: "The report cannot be shown", Why: err.Error()}
		data, _ = json.Marshal(newPageView(v.Program, runners.Report{State: v.Report.State, Findings: []runners.Diagnostic{diagnostic}}, v.History))
	}
	return slices.Concat([]byte("retry: 2000\ndata: "), data, []byte("\n\n"))
}

func countSplits(splits []runners.SplitReport) splitCounts {
	counts := splitCounts{All: len(splits)}
	for _, s := range splits {
		counts.PerSecond += roundedFloat(s.PerSecond)
		if s.Silent {
			counts.Silent++
		} else if s.Idle {
			counts.Idle++
		}
	}
	return counts
}

// mostLaggingSplits returns the n splits that hold the watermark back most, in their original order.
func mostLaggingSplits(splits []runners.SplitReport, n int) []runners.SplitReport {
	if len(splits) <= n {
		return splits
	}
	rank := func(s *runners.SplitReport) int {
		switch {
		case s.Silent:
			return 0
		case s.Idle:
			return 2
		}
		return 1
	}
	indexes := make([]int, len(splits))
	for i := range indexes {
		indexes[i] = i
	}
	slices.SortFunc(indexes, func(i, j int) int {
		a, b := &splits[i], &splits[j]
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Watermark, b.Watermark), cmp.Compare(i, j))
	})
	slices.Sort(indexes[:n])
	worst := make([]runners.SplitReport, n)
	for i, index := range indexes[:n] {
		worst[i] = splits[index]
	}
	return worst
}

// committedWatermark returns the event time up to which results are committed.
func committedWatermark(r runners.Report) model.Timestamp {
	if len(r.Commits) == 0 {
		return outputWatermark(r)
	}
	lowest := model.MaxTimestamp
	for _, c := range r.Commits {
		if c.Committed.IsZero() && c.Complete == 0 {
			return model.MinTimestamp
		}
		lowest = min(lowest, c.Complete)
	}
	return lowest
}

// outputWatermark returns the lowest watermark of the terminal stages.
func outputWatermark(r runners.Report) model.Timestamp {
	if len(r.Stages) == 0 {
		return model.MinTimestamp
	}
	stages := r.Stages
	if r.Member != nil { // the Kafka runner reports no edges
		if active := slices.DeleteFunc(slices.Clone(stages), func(s runners.StageReport) bool { return isSourceIdle(r, s) }); len(active) > 0 {
			stages = active
		}
	}
	lowest := model.MaxTimestamp
	for i, s := range stages {
		if !slices.ContainsFunc(r.Edges, func(e runners.EdgeReport) bool { return e.From == i }) {
			lowest = min(lowest, s.Watermark)
		}
	}
	return lowest
}

// isSourceIdle reports whether s starts with a source whose splits are all idle or owned by other workers. The
// watermark of such a stage does not delay results.
func isSourceIdle(r runners.Report, s runners.StageReport) bool {
	return slices.ContainsFunc(r.Sources, func(src runners.SourceReport) bool {
		return slices.Contains(s.Transforms, src.Name) && src.Waiting == 0 && !slices.ContainsFunc(src.Splits, func(x runners.SplitReport) bool { return !x.Idle })
	})
}

// lastCommitTime returns the oldest of the sinks' last commit times, or zero until all have committed. On the Kafka
// runner, it is the time of the last transaction.
func lastCommitTime(r runners.Report) time.Time {
	if r.Member != nil {
		return r.Member.LastStepAt
	}
	if len(r.Commits) == 0 {
		return time.Time{}
	}
	return slices.MinFunc(r.Commits, func(a, b runners.CommitReport) int { return a.Committed.Compare(b.Committed) }).Committed
}

// inputProgress returns the fraction of bounded input that has been read. Sources are weighted equally, because their
// units may differ.
func inputProgress(r runners.Report) float64 {
	if r.Endless || len(r.Sources) == 0 {
		return missingMeasurement
	}
	var sum float64
	for _, s := range r.Sources {
		switch {
		case r.State == runners.Finished || s.Watermark >= model.MaxTimestamp:
			sum++
		case s.Total > 0:
			sum += min(1, float64(s.Done)/float64(s.Total))
		default:
			return missingMeasurement
		}
	}
	return sum / float64(len(r.Sources))
}

// isWaitingToJoin reports whether r is from a worker that cannot join until the current owners of the key groups leave.
func isWaitingToJoin(r runners.Report) bool {
	return r.Member != nil && r.Member.Waits != "" && (r.State == runners.Starting || r.State == runners.Running)
}

// isWaitingForUpgrade reports whether the worker is waiting for the workers of another pipeline version to leave.
// Any other waiting worker is about to save, restore or drain the application.
func isWaitingForUpgrade(r runners.Report) bool {
	return isWaitingToJoin(r) && strings.HasPrefix(r.Member.Waits, "workers with another pipeline")
}

// ownedKeyGroups returns the key groups that a worker currently owns. The report of a worker that is not running still
// lists the key groups that it owned last, so the result is nil for such a worker.
func ownedKeyGroups(r runners.Report) []runners.KeyGroupReport {
	if r.Member == nil || r.State != runners.Running {
		return nil
	}
	return r.Member.KeyGroups
}

func elementsRead(r runners.Report) (n int64) {
	for _, s := range r.Sources {
		n += s.Elements
	}
	return n
}

// A processInfo identifies the process that serves the page.
type processInfo struct {
	Name    string    `json:"name"`
	Host    string    `json:"host"`
	Version string    `json:"version"`
	Started time.Time `json:"started"`
	// Millrace is the version of the library.
	Millrace string `json:"millrace"`
}

var processStartTime = time.Now()

func currentProcessInfo() processInfo {
	p := processInfo{Name: "program", Started: processStartTime, Millrace: buildinfo.Version()}
	if len(os.Args) > 0 {
		p.Name = filepath.Base(os.Args[0])
	}
	p.Host, _ = os.Hostname() // optional on the page
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "(devel)" {
		p.Version = info.Main.Version
	}
	return p
}
