package kafka

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file combines the reports of all workers into one view of the application.

// A workerReport is a worker's response to opReport.
type workerReport struct {
	runners.Report
	// Outputs are the stages whose watermarks make up the end-to-end watermark.
	Outputs []int `json:"outputs"`
}

func (s *session) workerReport() workerReport {
	r := workerReport{Report: s.job.Report()}
	r.LastDropped, r.Failures = nil, nil // keep elements out of the topic
	for _, st := range s.blocks.Plan.Stages {
		switch {
		case len(st.Tails) > 0:
		case engine.IsRedistributionOnly(st.Head): // use the upstream stages, because a sink buffer's watermark ignores idleness
			for _, f := range st.Feeds {
				r.Outputs = append(r.Outputs, f.From.ID)
			}
		default:
			r.Outputs = append(r.Outputs, st.ID)
		}
	}
	return r
}

// ReportApplication asks all workers of the application for their reports, and combines them. If the application has
// workers, it creates the topic APP-queries. A worker that does not respond delays the result by a few seconds.
func (r Runner) ReportApplication(ctx context.Context) (runners.ApplicationReport, error) {
	a, err := openExistingApplication(ctx, r)
	if err != nil {
		return runners.ApplicationReport{}, err
	}
	defer a.close()
	group, err := a.describeGroup(ctx)
	if err != nil {
		return runners.ApplicationReport{}, err
	}
	var responses map[string]queryResponse
	if len(group.Members) > 0 && !a.isInMaintenance(group) {
		c, err := a.openControlClient(ctx)
		if err != nil {
			return runners.ApplicationReport{}, err
		}
		defer c.close()
		if responses, err = c.collectWorkerResponses(ctx, opReport, memberNames(group)); err != nil {
			return runners.ApplicationReport{}, err
		}
	}
	all := runners.ApplicationReport{App: a.App, Now: time.Now(), KeyGroups: a.KeyGroups, Workers: []runners.ApplicationWorker{}}
	var reports []workerReport
	slices.SortFunc(group.Members, func(a, b kadm.DescribedGroupMember) int { return cmp.Compare(a.ClientID, b.ClientID) })
	for _, m := range group.Members {
		w := runners.ApplicationWorker{Name: m.ClientID, Host: memberHost(m), KeyGroups: assignedKeyGroups(m)}
		var report workerReport
		switch response, ok := responses[w.Name]; {
		case a.isInMaintenance(group):
			w.Error = "it saves, restores, drains or repositions the application"
		case !ok:
			w.Error = a.noResponseAdvice()
		case response.Failed:
			w.Error = string(response.value)
		case json.Unmarshal(response.value, &report) != nil || report.Member == nil:
			w.Error = "its report cannot be read; use the version of Millrace that the worker runs"
		default:
			w.KeyGroups, w.State, w.Restarts, w.Findings = []int{}, report.State, report.Restart.Restarts, report.Findings
			for _, g := range report.Member.KeyGroups {
				w.KeyGroups = append(w.KeyGroups, g.Group)
			}
			for _, g := range report.Member.Standbys {
				w.Standbys = append(w.Standbys, g.Group)
			}
			reports = append(reports, report)
		}
		all.Workers = append(all.Workers, w)
	}
	combineReports(&all, reports)
	return all, nil
}

func assignedKeyGroups(m kadm.DescribedGroupMember) []int {
	groups := []int{}
	if assigned, ok := m.Assigned.AsConsumer(); ok {
		for _, t := range assigned.Topics {
			for _, p := range t.Partitions {
				groups = append(groups, int(p))
			}
		}
	}
	slices.Sort(groups)
	return groups
}

// combineReports merges the workers' reports into an application report that already lists the workers. The reports have the same stages, because the consumer group admits
// only one pipeline at a time.
func combineReports(all *runners.ApplicationReport, reports []workerReport) {
	covered := map[int]bool{}
	reports = slices.DeleteFunc(reports, func(r workerReport) bool {
		open := false
		for _, g := range r.Member.KeyGroups {
			if !g.Restoring {
				if !covered[g.Group] { // during a handover, two workers may report a key group
					all.Backlog += g.Backlog
				}
				covered[g.Group], open = true, true
			}
		}
		return !open
	})
	for g := range all.KeyGroups {
		if !covered[g] {
			all.Missing = append(all.Missing, g)
		}
	}
	if all.Watermark = model.MinTimestamp; len(reports) == 0 {
		return
	}
	for id, s := range reports[0].Stages {
		stage := runners.ApplicationStage{Name: s.Transforms[0], Watermark: model.MaxTimestamp}
		for _, r := range reports {
			stage.Watermark, stage.PerSecond = min(stage.Watermark, r.Stages[id].Watermark), stage.PerSecond+r.Stages[id].PerSecond
			stage.Dropped += r.Grouping(stage.Name).Dropped
		}
		if i := slices.IndexFunc(reports[0].Sources, func(s runners.SourceReport) bool { return s.Name == stage.Name }); i >= 0 {
			src := combineSourceReports(reports, i)
			all.Sources, stage.Watermark = append(all.Sources, src), src.Watermark
		}
		all.Stages = append(all.Stages, stage)
	}
	for _, r := range reports {
		all.Dropped += r.Dropped()
	}
	if all.Missing == nil {
		all.Watermark = model.MaxTimestamp
		for _, id := range reports[0].Outputs {
			all.Watermark = min(all.Watermark, all.Stages[id].Watermark)
		}
	}
	for _, r := range reports {
		for _, h := range r.Holds {
			if !slices.ContainsFunc(all.Holds, func(known runners.ApplicationHold) bool { return known.Name == h.Name }) {
				all.Holds = append(all.Holds, traceWatermarkHold(h.Name, all.Workers, reports))
			}
		}
	}
	slices.SortStableFunc(all.Holds, func(a, b runners.ApplicationHold) int { return a.Links[0].Stage - b.Links[0].Stage })
}

// combineSourceReports combines the ith source of the reports. Workers without active splits count only if no worker has any.
func combineSourceReports(reports []workerReport, i int) runners.ApplicationSource {
	all := runners.ApplicationSource{Name: reports[0].Sources[i].Name, Watermark: model.MaxTimestamp}
	var idle []model.Timestamp
	for _, r := range reports {
		s := r.Sources[i]
		all.Lag += max(0, s.Total-s.Done)
		if s.Waiting > 0 || slices.ContainsFunc(s.Splits, func(x runners.SplitReport) bool { return !x.Idle }) {
			all.Watermark = min(all.Watermark, s.Watermark)
		} else if s.Watermark < model.MaxTimestamp {
			idle = append(idle, s.Watermark)
		}
	}
	if all.Watermark == model.MaxTimestamp && idle != nil {
		all.Watermark = slices.Max(idle)
	}
	return all
}

// traceWatermarkHold follows the chain of causes of a held watermark across workers. It starts with the chain reported
// by a worker whose watermark has stalled or, failing that, by the worker with the lowest watermark. If a chain ends at
// a key group of another worker, it continues with that worker's chain.
func traceWatermarkHold(name string, workers []runners.ApplicationWorker, reports []workerReport) runners.ApplicationHold {
	chains, worker := map[string]runners.Hold{}, ""
	for _, r := range reports {
		i := slices.IndexFunc(r.Holds, func(h runners.Hold) bool { return h.Name == name })
		if i < 0 {
			continue
		}
		h, best := r.Holds[i], chains[worker]
		if chains[r.Member.Name] = h; worker == "" || h.Stands && !best.Stands || h.Stands == best.Stands && h.Links[0].Watermark < best.Links[0].Watermark {
			worker = r.Member.Name
		}
	}
	hold := runners.ApplicationHold{Name: name, Since: chains[worker].Since, Stalled: chains[worker].Stands}
	for links := chains[worker].Links; len(links) > 0; {
		delete(chains, worker) // visit each worker once, because reports taken at different times may form a cycle
		for _, l := range links {
			hold.Links = append(hold.Links, runners.ApplicationLink{Link: l, Worker: worker})
		}
		last := &hold.Links[len(hold.Links)-1]
		if last.Kind != runners.MemberLink {
			break
		}
		group, err := strconv.Atoi(last.Name[strings.LastIndexByte(last.Name, ' ')+1:]) // the name ends with the key group
		i := slices.IndexFunc(workers, func(w runners.ApplicationWorker) bool { return slices.Contains(w.KeyGroups, group) })
		if err != nil || i < 0 {
			last.Text = "No worker owns that key group."
			break
		}
		worker, last.Text = workers[i].Name, fmt.Sprintf("Worker %s on %s owns that key group.", workers[i].Name, workers[i].Host)
		links = chains[worker].Links
		links = slices.DeleteFunc(slices.Clone(links[min(1, len(links)):]), func(l runners.Link) bool { return l.Stage > last.Stage })
	}
	hold.Links = endHoldAtSlowestSplit(hold.Links, reports)
	return hold
}

// endHoldAtSlowestSplit corrects a chain of watermark hold causes that ends at a source, so that it ends at the
// source's slowest split across all workers. The correction is needed because key group 0 holds back the watermark of
// the whole source, but its worker compares only its own splits and so reports one of them as the cause.
func endHoldAtSlowestSplit(links []runners.ApplicationLink, reports []workerReport) []runners.ApplicationLink {
	cause := links[len(links)-1]
	if cause.Kind != runners.SourceLink && cause.Kind != runners.SplitLink {
		return links
	}
	name := reports[0].Stages[cause.Stage].Transforms[0]
	slowest, worker := runners.SplitReport{Watermark: model.MaxTimestamp}, cause.Worker
	for _, r := range reports {
		src, local := r.Sources[slices.IndexFunc(r.Sources, func(s runners.SourceReport) bool { return s.Name == name })], r.Member.Name == cause.Worker
		if local && src.Waiting > 0 { // unstarted splits hold the watermark
			return links
		}
		for _, x := range src.Splits {
			if !x.Idle && (x.Watermark < slowest.Watermark || x.Watermark == slowest.Watermark && local) {
				slowest, worker = x, r.Member.Name
			}
		}
	}
	if worker == cause.Worker {
		return links
	}
	text := "It has " + strconv.FormatInt(max(0, slowest.Total-slowest.Done), 10) + " offsets or bytes left to read."
	if slowest.Silent {
		text = fmt.Sprintf("It has sent nothing since %s, and nothing is left to read.", slowest.Last.UTC().Format(time.RFC3339))
	}
	links = slices.DeleteFunc(links, func(l runners.ApplicationLink) bool {
		return l.Stage == cause.Stage && l.Kind != runners.WindowLink && l.Kind != runners.ResultLink
	})
	return append(links,
		runners.ApplicationLink{Worker: worker, Link: runners.Link{Kind: runners.SourceLink, Name: name, Stage: cause.Stage, Watermark: slowest.Watermark, Text: "Its watermark is that of its slowest split in any worker."}},
		runners.ApplicationLink{Worker: worker, Link: runners.Link{Kind: runners.SplitLink, Name: slowest.ID, Stage: cause.Stage, Watermark: slowest.Watermark, Text: text}})
}

var _ runners.ApplicationReporter = (*job)(nil) // implemented by the embedded Runner
