package metrics_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/runners/metrics"
)

// This file checks rules, metrics and recordings with promtool.

func needPromtool(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("promtool"); err != nil {
		const how = "promtool is not on the PATH; Debian has it in the package prometheus"
		if _, must := os.LookupEnv("MILLRACE_PROMTOOL"); must {
			t.Fatal(how)
		}
		t.Skip(how)
	}
}

func promtool(t *testing.T, stdin string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "promtool", args...)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

type object = map[string]any

// writeJSONFile writes v to a temporary file as JSON, which is also valid YAML, and returns the path.
func writeJSONFile(t *testing.T, v object) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file.yml")
	b, err := json.MarshalIndent(v, "", " ")
	if err == nil {
		err = os.WriteFile(file, b, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// expect returns a promtool assertion that, at the given time after the start, expr has the value 1 for exactly the
// given label sets.
func expect(at time.Duration, expr string, labels ...string) object {
	samples := []object{}
	for _, l := range labels {
		samples = append(samples, object{"labels": l, "value": 1})
	}
	return object{"eval_time": fmt.Sprint(int(at.Seconds()), "s"), "expr": expr, "exp_samples": samples}
}

// target contains the labels that Prometheus adds to scraped series.
const target = `job="orders",instance="host:9464"`

// series returns the recording as Prometheus would have stored it. Timestamps are shifted because promtool's clock
// starts at 0.
func (rec recording) series() []object {
	all := map[string]bool{"up": true}
	for _, scrape := range rec.scrapes {
		for name := range scrape {
			all[name] = true
		}
	}
	var list []object
	for _, name := range slices.Sorted(maps.Keys(all)) {
		metric, labels, _ := strings.Cut(strings.TrimSuffix(name, "}"), "{")
		var points []string
		had := false
		for _, scrape := range rec.scrapes {
			v, has := scrape[name]
			if name == "up" {
				v, has = float64(min(1, len(scrape))), true
			} else if strings.HasSuffix(metric, "_timestamp_seconds") {
				v -= float64(rec.start.Unix())
			}
			switch {
			case has:
				points = append(points, strconv.FormatFloat(v, 'f', -1, 64))
			case had:
				points = append(points, "stale")
			default:
				points = append(points, "_")
			}
			had = has
		}
		list = append(list, object{"series": metric + "{" + target + "," + labels + "}", "values": strings.Join(points, " ")})
	}
	// No alert fires for the metrics of other programs.
	return append(list, object{"series": `up{job="other",instance="host:9100"}`, "values": fmt.Sprint("0+0x", len(rec.scrapes))})
}

// check makes promtool evaluate the alert rules on the recording and verify the expected results.
func (rec recording) check(t *testing.T, expected []object) {
	t.Helper()
	rules, err := filepath.Abs("alarms.yml")
	if err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "test", "rules", writeJSONFile(t, object{
		"rule_files": []string{rules}, "evaluation_interval": scrapeEvery.String(),
		"tests": []object{{"interval": scrapeEvery.String(), "input_series": rec.series(), "promql_expr_test": expected}},
	}))
}

func TestPromtoolAcceptsTheMetricsAndTheRules(t *testing.T) {
	needPromtool(t)
	promtool(t, scrape(t, metrics.Handler(fullyPopulatedReport)), "check", "metrics")
	promtool(t, "", "check", "rules", "alarms.yml")
}
