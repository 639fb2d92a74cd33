package distributed

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// This file brings the outages that workers see to the job's report. An outage that fails a bundle travels in the text of
// Flink's exception. One that a connector or a committer retries by itself travels in a text gauge.

// nameOutage adds a prefix for [parseOutage] to the error of a bundle, if an outage has caused it.
func (w *worker) nameOutage(err error) error {
	if !w.unbounded { // a bounded job does not wait
		return err
	}
	transform, cause := outagewait.Find(w.job.Plan.Pipeline, err)
	if commit, ok := errors.AsType[*failedCommit](err); ok && outage.Is(commit.err) {
		transform = commit.sink.Name
		cause = commit.err
	}
	if cause == nil {
		return err
	}
	return fmt.Errorf("the server of %q is unavailable: %w", transform, err)
}

var outagePrefix = regexp.MustCompile(`^the server of ("(?:[^"\\]|\\.)*") is unavailable: `)

// parseOutage returns the transform and the error in the text of a failure, or nil if the failure is not an outage.
func parseOutage(text string) (transform string, cause error) {
	match := outagePrefix.FindStringSubmatch(text)
	if match == nil {
		return "", nil
	}
	transform, err := strconv.Unquote(match[1])
	if err != nil {
		return "", nil
	}
	return transform, errors.New(text[len(match[0]):])
}

// recordCommit starts or ends the outage of a sink. A commit that has exceeded its own time limit hangs, which has another
// diagnostic.
func (w *worker) recordCommit(ctx context.Context, sink *model.Node, err error) {
	if outage.Is(err) && ctx.Err() == nil {
		w.outages.Record(sink.Name, err, 0)
	} else {
		w.outages.End(sink.Name)
	}
}

const (
	outagesMetric = "outages"
	// Each seven bytes of text cost a gauge in every task, so a worker reports few outages, and shortens their errors.
	maxReportedOutages = 4
	maxOutageError     = 240
	// maxOutageAge discards the report of a task that runs no more bundles, as after its splits have ended.
	maxOutageAge = 3 * time.Minute
)

// A reportedOutage is an element of the JSON array in the gauge.
type reportedOutage struct {
	Subject, Error string
	SinceMillis    int64
}

// reportOutages publishes the outages of the whole worker, because a task that waits for a server may not end its bundle.
func (r *bundleContext) reportOutages(transform string) {
	if !r.w.unbounded {
		return
	}
	now := time.Now()
	for name, value := range encodeTextGauge(outagesMetric, encodeOutages(r.w.outages.List()), now) {
		r.Gauge(transform, metricNamespace, name).Set(now, value)
	}
}

func encodeOutages(list []outage.Outage) []byte {
	if len(list) == 0 {
		return nil
	}
	var reported []reportedOutage
	for _, o := range list[:min(len(list), maxReportedOutages)] {
		text := fmt.Sprintf("%.*s", maxOutageError, o.Err)
		reported = append(reported, reportedOutage{Subject: o.Subject, Error: text, SinceMillis: o.Since.UnixMilli()})
	}
	encoded, _ := json.Marshal(reported) // strings and integers always have an encoding
	return encoded
}

// outages returns the outages that the tasks have recently reported. Several tasks may report the same one.
func (m metricValues) outages(now time.Time) (list []outage.Outage) {
	for _, text := range m.texts(outagesMetric, now.Add(-maxOutageAge)) {
		var reported []reportedOutage
		if json.Unmarshal(text, &reported) != nil {
			continue
		}
		for _, o := range reported {
			list = append(list, outage.Outage{Subject: o.Subject, Since: time.UnixMilli(o.SinceMillis), Err: errors.New(o.Error)})
		}
	}
	return list
}

// addOutages adds the outages to the diagnostics of a live job.
func (j *job) addOutages(rep *runners.Report, now time.Time) {
	if rep.State != runners.Starting && rep.State != runners.Running && rep.State != runners.Restarting {
		return
	}
	p := j.progress
	p.mu.Lock()
	defer p.mu.Unlock()

	list := j.health.outages.List()
	if j.workers != nil { // these are current, and need no REST API
		list = append(list, j.workers.outages.List()...)
	} else {
		list = append(list, p.values.outages(now)...)
	}

	// Keep the earliest report of each subject.
	slices.SortStableFunc(list, func(a, b outage.Outage) int { return a.Since.Compare(b.Since) })
	slices.SortStableFunc(list, func(a, b outage.Outage) int { return strings.Compare(a.Subject, b.Subject) })
	list = slices.CompactFunc(list, func(a, b outage.Outage) bool { return a.Subject == b.Subject })
	rep.Findings = p.analyzer.AttributeToOutages(now, list, rep.Findings)
}
