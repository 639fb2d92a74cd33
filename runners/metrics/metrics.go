// Package metrics exports a job's report as Prometheus metrics.
//
// It depends only on the runners' reports. A scrape never modifies the job.
//
// The package directory contains Prometheus alerts and a Grafana dashboard. See docs/operations/monitoring.md.
package metrics

import (
	"fmt"
	"net/http"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/millrace/millrace/internal/util/buildinfo"
	"github.com/millrace/millrace/internal/util/usermetric"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
)

// Collector returns a collector of a job's metrics, to register alongside your own. It calls report on each scrape;
// pass the Report method of a [runners.Job].
//
// Labels are names of transforms, tables and splits, never keys or errors. There are about ten series per transform,
// five per split and, on the Kafka runner, five per key group. At most 250 splits of a source are exported in any hour.
// Per-attempt counters reset to zero after a restart, as Prometheus expects. The counts of restarts and quarantined
// elements, and the latencies, accumulate across attempts.
func Collector(report func() runners.Report) prometheus.Collector {
	return collector{report, &splitSeriesLimiter{}}
}

// Handler serves the metrics of a job, the Go runtime and the process.
func Handler(report func() runners.Report) http.Handler {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(Collector(report), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { // promhttp would make each binary a megabyte larger
		families, err := registry.Gather()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
		w.Header().Set("Content-Type", string(format))
		to := expfmt.NewEncoder(w, format)
		for _, f := range families {
			if to.Encode(f) != nil {
				return // the client disconnected
			}
		}
	})
}

type collector struct {
	report       func() runners.Report
	splitLimiter *splitSeriesLimiter
}

// Describe implements [prometheus.Collector].
func (collector) Describe(to chan<- *prometheus.Desc) {
	for _, m := range allMetrics {
		to <- m.desc
	}
}

// Collect implements [prometheus.Collector].
func (c collector) Collect(to chan<- prometheus.Metric) {
	s := sampleWriter{to}
	r := c.report()
	s.add(buildInfo, 1, buildinfo.Version(), runtime.Version())
	s.add(jobState, 1, string(r.State))
	for _, x := range r.Sources {
		s.exportSource(x)
	}
	for _, x := range r.Groupings {
		s.exportAggregation(x)
	}
	for _, x := range r.Windowless {
		s.add(windowlessElements, float64(x.Elements-x.Restored), x.Name)
		s.add(droppedElementsTotal, float64(x.Elements), x.Name, "windowless")
	}
	for _, x := range r.Failing {
		s.add(failingRows, float64(x.Rows), x.Name)
	}
	for _, x := range r.Unmatched {
		s.add(unmatchedRetractions, float64(x.Retractions), x.Name)
	}
	for _, x := range r.Sinks {
		s.add(sinkElements, float64(x.Elements), x.Name)
	}
	for _, x := range r.Metrics {
		s.exportUserMetric(x)
	}
	s.exportDataWarnings(r)
	s.add(jobRestarts, float64(r.Restart.Restarts))
	if r.Member != nil {
		s.exportWorker(r, c.splitLimiter)
		return
	}
	for _, x := range r.Stages {
		if len(x.Transforms) > 0 {
			s.exportStage(x)
		}
	}
	s.exportCheckpoints(r.Checkpoints)
	if !r.Now.IsZero() { // portable runners do not report these metrics, and a 0 would look healthy
		s.exportHealth(r)
		s.exportCommits(r)
		s.exportSpilling(r.Checkpoints.Paging)
		for _, x := range r.Sources {
			s.exportSplits(x, c.splitLimiter, r.Now)
		}
	} else if r.Checkpoints.Every > 0 { // Flink's REST API provides a part of them
		s.exportDiagnostics(r.Findings, flinkDiagnosticKinds)
		s.add(quarantinedElements, float64(r.SetAside))
		s.exportCommits(r)
	}
}

// flinkDiagnosticKinds are the diagnostic kinds that are detected for a job on Flink.
var flinkDiagnosticKinds = []runners.DiagnosticKind{
	runners.RunFails, runners.CheckpointsFail, runners.ElementsDropped, runners.RetractionsDropped, runners.RetractionsUnmatched, runners.ElementQuarantined,
	runners.DataWarning,
}

// sampleWriter sends values to a scrape.
type sampleWriter struct{ out chan<- prometheus.Metric }

func (s sampleWriter) add(m metric, value float64, labels ...string) {
	for i, label := range labels {
		labels[i] = sanitizeLabelValue(label)
	}
	s.out <- prometheus.MustNewConstMetric(m.desc, m.kind, value, labels...)
}

// sanitizeLabelValue escapes a label value, because invalid UTF-8 would fail the whole scrape. Each invalid byte becomes U+FFFD
// followed by its hex value, such as \uFFFDff. The bytes of a literal U+FFFD are escaped the same way, so distinct
// names remain distinct series.
func sanitizeLabelValue(label string) string {
	if utf8.ValidString(label) && !strings.ContainsRune(label, utf8.RuneError) {
		return label
	}
	var b strings.Builder
	for i := 0; i < len(label); {
		r, size := utf8.DecodeRuneInString(label[i:])
		if r != utf8.RuneError {
			b.WriteRune(r)
		} else {
			for _, c := range []byte(label[i : i+size]) {
				fmt.Fprintf(&b, "%c%02x", utf8.RuneError, c)
			}
		}
		i += size
	}
	return b.String()
}

// addWatermark exports a watermark, unless it is unknown or at either end of time.
func (s sampleWriter) addWatermark(m metric, watermark model.Timestamp, labels ...string) {
	if watermark > model.MinTimestamp && watermark < model.EndOfGlobalWindow && watermark != 0 {
		s.addTime(m, watermark.Time(), labels...)
	}
}

// addTime exports a time, unless it is zero.
func (s sampleWriter) addTime(m metric, t time.Time, labels ...string) {
	if !t.IsZero() {
		s.add(m, float64(t.UnixMicro())/1e6, labels...)
	}
}

// addBool exports 1 or 0.
func (s sampleWriter) addBool(m metric, is bool, labels ...string) {
	value := 0.0
	if is {
		value = 1
	}
	s.add(m, value, labels...)
}

func (s sampleWriter) exportSource(x runners.SourceReport) {
	s.add(sourceElements, float64(x.Elements), x.Name)
	s.addWatermark(sourceWatermark, x.Watermark, x.Name)
	if x.Total > 0 {
		s.add(sourceLag, float64(x.Total-x.Done), x.Name)
	}
	idle := 0
	for _, split := range x.Splits {
		if split.Idle {
			idle++
		}
	}
	s.add(sourceIdleSplits, float64(idle), x.Name)
}

func (s sampleWriter) exportAggregation(x runners.GroupingReport) {
	s.add(aggregationElements, float64(x.OnTime), x.Name, "on time")
	s.add(aggregationElements, float64(x.Late), x.Name, "late")
	dropped := x.Dropped - x.DroppedRestored
	if x.ExpectsDrops { // a separate label keeps expected drops out of the alert
		s.add(aggregationElements, float64(dropped-x.DroppedRetractions), x.Name, "dropped as expected")
		dropped = x.DroppedRetractions
	}
	s.add(aggregationElements, float64(dropped), x.Name, "dropped")
	s.add(droppedElementsTotal, float64(x.Dropped), x.Name, "late")
	s.add(aggregationPanes, float64(x.Panes), x.Name)
	s.add(elementsAwaitingSideInputs, float64(x.Waiting), x.Name)
	s.addWatermark(aggregationWatermark, x.Watermark, x.Name)
}

func (s sampleWriter) exportUserMetric(x runners.MetricReport) {
	switch x.Kind {
	case usermetric.Counter:
		s.add(userCounter, float64(x.Value), x.Name)
	case usermetric.Gauge:
		s.add(userGauge, float64(x.Value), x.Name)
	case usermetric.Histogram:
		count, upTo := uint64(0), map[float64]uint64{}
		for i, n := range x.Counts {
			if count += uint64(n); i < len(x.Bounds) {
				upTo[float64(x.Bounds[i])] = count
			}
		}
		s.out <- prometheus.MustNewConstHistogram(userHistogram.desc, count, float64(x.Value), upTo, sanitizeLabelValue(x.Name))
	}
}

func (s sampleWriter) exportStage(x runners.StageReport) {
	name := x.Transforms[0]
	s.add(stageBusySeconds, x.Busy.Seconds(), name)
	s.add(stageQueuedElements, float64(x.Queued), name)
	s.add(stageTasks, float64(x.Tasks-x.Ended), name)
	s.add(stageBlockedTasks, float64(x.Blocked), name)
}

func (s sampleWriter) exportCheckpoints(x runners.CheckpointReport) {
	s.add(checkpointsTaken, float64(x.Taken))
	s.add(checkpointsFailed, float64(x.Failed))
	s.add(consecutiveCheckpointFailures, float64(x.InARow))
	s.add(checkpointDuration, x.Last.Seconds())
	s.add(checkpointLongestPause, x.LongestPause.Seconds())
	s.add(checkpointBytes, float64(x.Bytes))
	if x.Shipping.To != "" {
		s.add(uploadLag, x.Shipping.Lag.Seconds())
		s.add(consecutiveUploadFailures, float64(x.Shipping.InARow))
	}
}
