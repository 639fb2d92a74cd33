package distributed

import (
	"context"
	"encoding/binary"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	jobpb "github.com/apache/beam/sdks/v2/go/pkg/beam/model/jobmanagement_v1"

	"github.com/millrace/millrace/model"
)

// Workers report to the submitting process through Beam metrics in one namespace. Beam's job service has them once a Flink
// job has ended, and Flink's REST API while it runs. Their names consist of letters, digits and dots, because Flink replaces
// some other characters.

const metricNamespace = "millrace"

// The metrics of a transform, other than its [countFields].
const (
	quarantinedMetric = "quarantined"
	// These gauges have the number of a key group or split group as a suffix.
	watermarkMetric   = "watermark"
	doneMetric        = "done"
	totalMetric       = "total"
	commitFailsMetric = "commitfails" // 1 or 0; the committer is group 0
	commitHangsMetric = "commithangs" // seconds
)

func nodeMetric(n *model.Node, name string) string { return strconv.Itoa(n.ID) + "." + name }

func groupMetric(n *model.Node, name string, g int) string {
	return nodeMetric(n, name) + "." + strconv.Itoa(g)
}

// setGroupGauge reports a value of one group. Only Flink serves it while it is of use.
func (r *bundleContext) setGroupGauge(transform string, n *model.Node, name string, g int, value int64) {
	if r.w.unbounded {
		r.Gauge(transform, metricNamespace, groupMetric(n, name, g)).Set(time.Now(), value)
	}
}

// metricValues holds the values of a job's metrics by name, and then by the task that has reported them.
type metricValues map[string]map[string]int64

func (m metricValues) add(name, task string, value int64) {
	if m[name] == nil {
		m[name] = map[string]int64{}
	}
	m[name][task] += value
}

func (m metricValues) sum(name string) (total int64) {
	for _, v := range m[name] {
		total += v
	}
	return total
}

// ofGroups returns a gauge's value for each group that has reported one.
func (m metricValues) ofGroups(n *model.Node, name string, groups int) (values []int64) {
	for g := range groups {
		if byTask := m[groupMetric(n, name, g)]; len(byTask) > 0 {
			// A group has several tasks if Flink has moved it. These gauges do not decrease.
			values = append(values, slices.Max(slices.Collect(maps.Values(byTask))))
		}
	}
	return values
}

// decodeMetrics converts the response of Beam's job service.
func decodeMetrics(results *jobpb.MetricResults) metricValues {
	list := results.GetCommitted()
	if len(list) == 0 { // some runners report only attempted metrics
		list = results.GetAttempted()
	}

	m := metricValues{}
	for _, info := range list {
		labels := info.GetLabels()
		value, size := binary.Uvarint(info.GetPayload())
		if labels["NAMESPACE"] != metricNamespace || size <= 0 {
			continue
		}
		if rest := info.GetPayload()[size:]; len(rest) > 0 { // a gauge has a time before its value
			value, _ = binary.Uvarint(rest)
			delete(m[labels["NAME"]], labels["PTRANSFORM"])
		}
		m.add(labels["NAME"], labels["PTRANSFORM"], int64(value))
	}
	return m
}

// flinkMetricInfix separates the subtask and operator from the name in the ID of a Flink metric, such as
// 0.[1]stage1.millrace_6_written.
const flinkMetricInfix = "." + metricNamespace + "_"

// metricsPerRequest keeps a request below Flink's limit of 4 KiB. Flink shortens the name of an operator to 80 bytes.
const metricsPerRequest = 24

// metrics fetches the job's metrics. Flink refreshes them at its metrics.fetcher.update-interval.
func (f *flinkClient) metrics(ctx context.Context) (metricValues, error) {
	found, err := f.lookUpJob(ctx)
	if err != nil {
		return nil, err
	}
	job := found.path()
	var graph struct{ Vertices []struct{ ID string } }
	if err := f.request(ctx, http.MethodGet, job, nil, &graph); err != nil {
		return nil, err
	}
	m := metricValues{}
	for _, v := range graph.Vertices {
		if err := f.addVertexMetrics(ctx, m, job+"/vertices/"+v.ID+"/metrics"); err != nil {
			return nil, err
		}
	}
	return m, nil
}

func (f *flinkClient) addVertexMetrics(ctx context.Context, to metricValues, path string) error {
	var available []struct{ ID string }
	if err := f.request(ctx, http.MethodGet, path, nil, &available); err != nil {
		return err
	}
	var ids []string
	for _, m := range available {
		_, name, isOurs := strings.Cut(m.ID, flinkMetricInfix)
		if isOurs && !strings.HasPrefix(name, "user_") { // that is userMetricNamespace
			ids = append(ids, url.QueryEscape(m.ID))
		}
	}

	for batch := range slices.Chunk(ids, metricsPerRequest) {
		var values []struct {
			ID    string
			Value int64 `json:",string"`
		}
		if err := f.request(ctx, http.MethodGet, path+"?get="+strings.Join(batch, ","), nil, &values); err != nil {
			return err
		}
		for _, v := range values {
			task, name, _ := strings.Cut(v.ID, flinkMetricInfix)
			to.add(strings.ReplaceAll(name, "_", "."), path+task, v.Value)
		}
	}
	return nil
}
