package metrics_test

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
)

// within maps each expected alert, without the prefix "Millrace", to its maximum delay after the fault begins.
type within = map[string]time.Duration

const minute = time.Minute

// Each scenario lists exactly the alerts that must fire and the diagnostics that the job must report.
var faultScenarios = []struct {
	name     string
	trouble  injectedFault
	lasts    time.Duration
	alarms   within
	findings []string
}{
	{"no fault", injectedFault{}, 11 * minute, nil, nil},
	{"no state directory", injectedFault{runner: func(_ *testing.T, r *direct.Runner) { r.Checkpoints.Dir, r.Restart = "", nil }}, 5 * minute, nil, nil},
	{"a partition is idle", injectedFault{silent: []string{"orders/1"}, idleAfter: 20 * time.Second}, 4 * minute, nil, nil},
	{"one failure", injectedFault{hiccup: true}, 3 * minute, nil, []string{"run-fails watch", "run-fails wrong"}},
	{
		"a partition is silent", injectedFault{silent: []string{"orders/1"}}, 11 * minute,
		within{"SomethingIsWrong": 2 * minute, "SplitSilent": 3 * minute, "WatermarkBehind": 11 * minute}, []string{"watermark-stands wrong"},
	},
	{
		"the topic is silent", injectedFault{silent: []string{"orders/0", "orders/1"}}, 11 * minute,
		within{"SplitSilent": 3 * minute, "WatermarkBehind": 11 * minute}, []string{"watermark-stands watch"},
	},
	{
		"orders arrive late", injectedFault{late: true}, 2 * minute,
		within{"ElementsDropped": minute / 2, "SomethingIsWrong": 2 * minute}, []string{"elements-dropped wrong"},
	},
	{
		"an order is poison", injectedFault{poison: true}, 6 * minute,
		within{"RunKeepsFailing": minute, "SomethingIsWrong": 2 * minute, "NoCheckpoint": 6 * minute}, []string{"run-fails wrong"},
	},
	{
		"poison without restarts", injectedFault{poison: true, runner: func(_ *testing.T, r *direct.Runner) { r.Restart = nil }}, minute,
		within{"RunFailed": minute / 2}, nil,
	},
	{
		"poison is quarantined", injectedFault{poison: true, runner: enableQuarantine}, 2 * minute,
		within{"ElementSetAside": minute}, []string{"set-aside watch"},
	},
	{"an order is lost", injectedFault{losesOrder: true}, 2 * minute, within{"DataWarning": minute / 2}, []string{"data-warning watch"}},
	{
		"commits fail", injectedFault{commitsFail: true, runner: func(_ *testing.T, r *direct.Runner) { r.Checkpoints.Tolerate = 100 }}, 2 * minute,
		within{"CheckpointsFail": minute / 2, "SomethingIsWrong": 2 * minute}, []string{"checkpoints-fail wrong"},
	},
	{
		"the destination is down", injectedFault{sinkIsDown: true, runner: func(_ *testing.T, r *direct.Runner) { r.Restart = restart.Default() }}, 3 * minute,
		within{"ServerUnavailable": 2 * minute, "SomethingIsWrong": 2 * minute}, []string{"server-unavailable wrong"},
	},
	{
		"a commit hangs", injectedFault{commitTakes: forever}, 6 * minute,
		within{"CommitHangs": 2 * minute, "SomethingIsWrong": 2 * minute, "NoCheckpoint": 6 * minute}, []string{"commit-hangs wrong"},
	},
	{
		"commits are slow", injectedFault{commitTakes: 45 * time.Second}, 8 * minute,
		within{"CommitsAreLate": 8 * minute}, []string{"commit-hangs wrong", "results-lag watch"},
	},
	{
		"the code is too slow", injectedFault{parseTakes: 1700 * time.Millisecond}, 9 * minute,
		within{"LagGrows": 9 * minute, "SomethingIsWrong": 2 * minute}, []string{"falls-behind wrong"},
	},
	{
		"the code hangs", injectedFault{parseTakes: forever}, 6 * minute,
		within{"SomethingIsWrong": 2 * minute, "NoCheckpoint": 6 * minute}, []string{"step-hangs wrong"},
	},
	{"a service hangs", injectedFault{callTakes: forever}, 6 * minute, within{"SomethingIsWrong": 2 * minute}, []string{"call-hangs wrong"}},
	{"the state fits", injectedFault{customers: 100}, 15 * minute, nil, nil},
	{
		"the state does not fit", injectedFault{customers: 100, runner: func(_ *testing.T, r *direct.Runner) { r.Checkpoints.Memory = 256 << 10 }}, 15 * minute,
		within{"StateDoesNotFit": 15 * minute}, nil,
	},
	{"the process is killed", injectedFault{killed: true}, 2 * minute, within{"Down": 2 * minute}, nil},
}

func enableQuarantine(_ *testing.T, r *direct.Runner) { r.QuarantineAfter = 2 }

func TestEachAlertFiresOnlyForItsFault(t *testing.T) {
	needPromtool(t)
	const fired = `group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1d]))`
	rules := readAlertRules(t)
	for _, n := range faultScenarios {
		t.Run(n.name, func(t *testing.T) {
			rec := record(t, n.trouble, n.lasts)
			t.Parallel()
			if diff := cmp.Diff(n.findings, rec.findings()); diff != "" {
				t.Errorf("diagnostics: %s", diff)
			}
			expected, all := []object{expect(healthyPeriod, fired)}, []string{}
			for _, a := range rules {
				soon, fires := n.alarms[strings.TrimPrefix(a.name, "Millrace")]
				if !fires {
					continue
				}
				labels := fmt.Sprintf(`alertstate="firing",alertname=%q,%s`, a.name, target)
				for _, used := range regexp.MustCompile(`\$labels\.(\w+)`).FindAllStringSubmatch(a.description, -1) {
					labels += "," + used[1] + `!=""`
				}
				expected = append(expected, expect(healthyPeriod+soon, "group(ALERTS{"+labels+"})", "{}"))
				all = append(all, fmt.Sprintf("{alertname=%q}", a.name))
			}
			rec.check(t, append(expected, expect(healthyPeriod+n.lasts, fired, all...)))
		})
	}
}

// findings returns the kinds and severities of the diagnostics that appear in any scrape.
func (rec recording) findings() []string {
	found, series := map[string]bool{}, regexp.MustCompile(`^millrace_findings{kind="(.*)",severity="(.*)"}$`)
	for _, scrape := range rec.scrapes {
		for name, v := range scrape {
			if m := series.FindStringSubmatch(name); m != nil && v > 0 {
				found[m[1]+" "+m[2]] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

type alertRule struct{ name, expr, lasts, severity, summary, description string }

func read(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// readAlertRules returns the alerts defined in the rules file.
func readAlertRules(t *testing.T) (list []alertRule) {
	t.Helper()
	file := read(t, "alarms.yml")
	rule := regexp.MustCompile(`- alert: (.+)\s+expr: (.+)\s+(?:for: (.+)\s+)?labels:\s+severity: (.+)\s+annotations:\s+summary: (.+)\s+description: (.+)`)
	for _, m := range rule.FindAllStringSubmatch(file, -1) {
		list = append(list, alertRule{m[1], m[2], m[3], m[4], m[5], m[6]})
	}
	if n := strings.Count(file, "alert:"); n == 0 || n != len(list) {
		t.Fatalf("only %d of %d alerts match %s", len(list), n, rule)
	}
	return list
}

func TestEachAlertHasAScenario(t *testing.T) {
	inFile, played := map[string]bool{}, map[string]bool{}
	for _, a := range readAlertRules(t) {
		inFile[a.name] = true
	}
	for _, n := range faultScenarios {
		for name := range n.alarms {
			played["Millrace"+name] = true
		}
	}
	if diff := cmp.Diff(inFile, played); diff != "" {
		t.Error(diff)
	}
}

const page = "../../docs/operations/monitoring.md"

func TestDocsListTheAlertsOfTheRulesFile(t *testing.T) {
	var want []string
	for _, a := range readAlertRules(t) {
		row := fmt.Sprintf("| `%s` | %s | %s | `%s` | %s |", a.name, a.summary, a.severity, a.expr, a.lasts)
		want = append(want, strings.Replace(row, "|  |", "| |", 1))
	}
	if diff := cmp.Diff(want, regexp.MustCompile("(?m)^\\| `Millrace.*").FindAllString(read(t, page), -1)); diff != "" {
		t.Errorf("-alarms.yml +%s:\n%s", page, diff)
	}
}

func TestDocsNameMetricsThatExist(t *testing.T) {
	exist := append(names(t, fullyPopulatedReport()), names(t, kafkaWorkerReport())...)
	for _, m := range regexp.MustCompile("`([a-z]+_[a-z_]*)(\\*?)`").FindAllStringSubmatch(read(t, page), -1) {
		other := slices.Contains([]string{"go_", "process_", "millrace_", "rule_files"}, m[1])
		if !other && !slices.ContainsFunc(exist, func(name string) bool { return name == m[1] || m[2] == "*" && strings.HasPrefix(name, m[1]) }) {
			t.Errorf("there is no metric %s", m[0])
		}
	}
}
