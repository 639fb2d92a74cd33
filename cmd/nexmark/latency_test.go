package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/millrace/millrace/testing/nexmark"
)

// Package pipeline tests the latency figures with a fake clock. In this test, all events are scheduled within 12 ms.
func TestLatencyWithAndWithoutCheckpoints(t *testing.T) {
	allowChildren(t)
	code, stdout, stderr := nexmarkCommand("-latency -rate 10000000 -warmup 5ms -query all -events 120000 -state pebble -checkpoint 1ms -compare direct-in-memory -rounds 1 -json")
	if code != exitOK || stderr != "" {
		t.Fatalf("exit code %d, %s", code, stderr)
	}
	timed := map[nexmark.Query]int64{"q1": 64_400, "q5": 3, "q8": 6_000}
	for line := range strings.Lines(stdout) {
		var c comparison
		if err := json.Unmarshal([]byte(line), &c); err != nil || c.Runs[0].Checkpoints == 0 || c.Runs[1].Checkpoints != 0 {
			t.Fatalf("%v: %s", err, line)
		}
		for _, r := range c.Runs {
			if l := r.Latency; r.Oracle != equal || l == nil || l.Rate != 10_000_000 || l.WarmupSeconds != 0.005 || l.Results != timed[c.Query] ||
				l.P50Ms > l.P99Ms || l.P99Ms > l.P999Ms || l.P999Ms > l.MaxMs {
				t.Errorf("got %s", line)
			}
		}
		delete(timed, c.Query)
	}
	if len(timed) > 0 {
		t.Errorf("not run: %v", timed)
	}
}

func TestLatencyAsTableAndAsJSON(t *testing.T) {
	runs := reports{{
		Query: "q5", Runner: "direct", EventsPerSecond: 1.99e6, CPUSeconds: 1, WallSeconds: 4, Checkpoints: 3, Oracle: equal, ResultChecksum: "count=9",
		Latency: &latencyReport{Rate: 2e6, WarmupSeconds: 1, Results: 7, P50Ms: 1.5, P99Ms: 2.5, P999Ms: 3.5, MaxMs: 4.5},
	}}
	for asJSON, want := range map[bool]string{
		false: "query  runner  rate   events/s  cores  checkpoints  timed  p50 ms  p99 ms  p99.9 ms  max ms  oracle  result\n" +
			"q5     direct  2.00M  1.99M     0.25   3            7      1.50    2.50    3.50      4.50    equal   count=9\n",
		true: `"latency":{"rate":2000000,"warmup_seconds":1,"results":7,"p50_ms":1.5,"p99_ms":2.5,"p999_ms":3.5,"max_ms":4.5}}` + "\n",
	} {
		var out strings.Builder
		if err := runs.write(&out, asJSON); err != nil || !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %v\n%swant\n%s", err, &out, want)
		}
	}
}
