package metrics_test

import (
	"encoding/json"
	"maps"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/runners/metrics"
)

type dashboard struct {
	Templating struct {
		List []struct{ Name, Query string }
	}
	Panels []panel
}

type panel struct {
	Type, Title string
	Targets     []struct{ Expr, LegendFormat string }
	// Panels lists the panels of a collapsed row. Only the workers row is collapsed.
	Panels []panel
}

func readDashboard(t *testing.T) (d dashboard) {
	t.Helper()
	if err := json.Unmarshal([]byte(read(t, "dashboard.json")), &d); err != nil || len(d.Panels) == 0 {
		t.Fatalf("%d panels: %v", len(d.Panels), err)
	}
	return d
}

// needsLinuxProcessMetrics reports whether expr uses a process metric that may be unavailable on this operating system.
func needsLinuxProcessMetrics(expr string) bool {
	return runtime.GOOS != "linux" && strings.Contains(expr, "process_")
}

func TestTheDashboardNamesMetricsAndLabelsThatExist(t *testing.T) {
	labels := map[string][]string{} // by metric
	all := values(t, metrics.Handler(fullyPopulatedReport))
	maps.Copy(all, values(t, metrics.Handler(kafkaWorkerReport)))
	for series := range all {
		name, _, _ := strings.Cut(series, "{")
		labels[name] = []string{"job", "instance"}
		for _, m := range regexp.MustCompile(`(\w+)="`).FindAllStringSubmatch(series, -1) {
			labels[name] = append(labels[name], m[1])
		}
	}
	metric, label := regexp.MustCompile(`\b(?:millrace|go|process)_\w+`), regexp.MustCompile(`{{(\w+)}}|(\w+)!?="`)
	check := func(where, expr, legend string) {
		for _, name := range metric.FindAllString(expr, -1) {
			for _, m := range label.FindAllStringSubmatch(expr+legend, -1) {
				if labels[name] != nil && !slices.Contains(labels[name], m[1]+m[2]) {
					t.Errorf("%s: %s has no label %s", where, name, m[1]+m[2])
				}
			}
			if labels[name] == nil && !needsLinuxProcessMetrics(name) {
				t.Errorf("%s: there is no metric %s", where, name)
			}
		}
	}
	d := readDashboard(t)
	for _, v := range d.Templating.List {
		check(v.Name, v.Query, "")
	}
	panels := slices.Clone(d.Panels)
	for _, row := range d.Panels {
		panels = append(panels, row.Panels...)
	}
	for _, p := range panels {
		if p.Type != "row" && len(p.Targets) == 0 {
			t.Errorf("%s shows nothing", p.Title)
		}
		for _, q := range p.Targets {
			check(p.Title, q.Expr, q.LegendFormat)
			if n := len(metric.FindAllString(q.Expr, -1)); n == 0 || n != strings.Count(q.Expr, `{job="$job", instance="$instance"`) {
				t.Errorf("%s: some metrics are not filtered by the selected job: %s", p.Title, q.Expr)
			}
		}
	}
}

// Each dashboard expression parses, and returns a result for a job in which one partition receives no data.
func TestTheDashboardShowsARecordedRun(t *testing.T) {
	needPromtool(t)
	chosen := strings.NewReplacer("$job", "orders", "$instance", "host:9464", "$__rate_interval", "1m")
	var expected []object
	for _, p := range readDashboard(t).Panels {
		for _, q := range p.Targets {
			result := []string{"{}"}
			if strings.Contains(q.Expr, "_shipping_") || strings.Contains(q.Expr, "_windowless_") { // the recorded job exports neither kind of metric
				result = nil
			}
			if !needsLinuxProcessMetrics(q.Expr) {
				expected = append(expected, expect(healthyPeriod+minute, "group("+chosen.Replace(q.Expr)+")", result...))
			}
		}
	}
	record(t, injectedFault{silent: []string{"orders/1"}}, minute).check(t, expected)
}
