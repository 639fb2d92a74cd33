package tracecases_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/runner/trace"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/testing/suites/internal/tracecases"
)

// builder is used by the tests generated from traces, which are compiled into this package.
var builder = tracecases.Builder

func describePane(at model.Timestamp, window, pane, value string) string {
	return fmt.Sprintf("%v %s %s: %s", at, window, pane, strings.ToValidUTF8(value, "\uFFFD")) // as in the trace file
}

// run runs c, and returns the sorted results for the key as a sink receives them.
func run(t *testing.T, c *tracecases.Case, debug direct.Debug) (panes []string) {
	var mu sync.Mutex
	c.Observe = func(m model.Meta, value string) {
		mu.Lock()
		defer mu.Unlock()
		panes = append(panes, describePane(m.Timestamp, trace.FormatWindow(m.Window), trace.FormatPane(m.Pane), value))
	}
	var p model.Pipeline
	if err := c.Build(&p); err != nil {
		t.Fatal(err)
	}
	r := direct.Runner{Parallelism: 1 + int(c.Seed%3), Debug: debug, Logger: slog.New(slog.DiscardHandler)}
	streamtest.Run(t, &p, streamtest.RunBy(func(ctx context.Context, p *model.Pipeline) (runners.Report, error) { return r.Run(ctx, p) }))
	slices.Sort(panes)
	return panes
}

// record returns the trace of c, after checking it against the results. It returns nil if the key has no results.
func record(t *testing.T, c *tracecases.Case) *trace.Trace {
	file := filepath.Join(t.TempDir(), "trace.json")
	want := run(t, c, direct.Debug{Sample: true, TraceKey: fmt.Sprint(tracecases.TracedKey), TraceFile: file})
	if c.Deterministic {
		if untraced := run(t, c, direct.Debug{}); !slices.Equal(untraced, want) {
			t.Errorf("seed %d (%s): tracing changes the results to\n%q\nfrom\n%q", c.Seed, c.Shape, want, untraced)
		}
	}
	if want == nil {
		return nil
	}
	var recorded trace.Trace
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, json.Unmarshal(text, &recorded))
	last, err := recorded.Find(c.Last)
	must(t, err)
	var got []string
	for _, e := range last.Events {
		if e.Kind == trace.Pane {
			got = append(got, describePane(e.At, e.Window, e.Pane, e.Text))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) || last.Caveats() != nil {
		t.Errorf("seed %d (%s): the trace is\n%s\nbut the results are\n%s", c.Seed, c.Shape, last.Text(recorded.Key), strings.Join(want, "\n"))
	}
	return &recorded
}

// TestExportedTestsReproduceThePanes traces a key in random pipelines, checks each trace against the pipeline's
// results, and then compiles and runs the exported tests.
func TestExportedTestsReproduceThePanes(t *testing.T) {
	var sources [][]byte
	seen := map[string]int{}
	pipelines := thorough.Size(30, 200)
	for seed, traced := uint64(0), 0; traced < pipelines && !t.Failed(); seed++ {
		if builder(seed)(new(model.Pipeline)) != nil {
			continue
		}
		c := &tracecases.Case{Seed: seed}
		recorded := record(t, c)
		if recorded == nil {
			continue
		}
		traced++
		seen[c.Shape]++
		for _, x := range recorded.Transforms {
			source, err := x.GoTest(recorded.Key, trace.TestFile{Package: "tracecases_test", Build: fmt.Sprintf("builder(%d)", seed)})
			must(t, err)
			sources = append(sources, source)
			for _, e := range x.Events {
				seen[string(e.Kind)]++
				seen[c.Shape+" "+string(e.Kind)]++
				if e.Update > 1 {
					seen["update"]++
				}
			}
		}
	}
	required := append([]string{"dropped", "timer", "clock"}, tracecases.PipelineKinds...)
	if thorough.Enabled() {
		required = append(required, "update", "sum dropped", "join dropped", "interval-join dropped", "outer-interval-join dropped", "as-of-join dropped", "timers dropped")
	}
	for _, name := range required {
		if seen[name] == 0 {
			t.Errorf("no trace covers %q", name)
		}
	}
	if t.Failed() {
		return
	}
	t.Logf("%d pipelines, %d exported tests, %d panes, %d dropped elements", pipelines, len(sources), seen["pane"], seen["dropped"])
	t.Run("compiled", func(t *testing.T) { runExportedTests(t, sources) })
}

func runExportedTests(t *testing.T, sources [][]byte) {
	thorough.SkipUnlessEnabled(t, "it builds a test program")

	// Two altered copies show that an exported test can fail: one expects a different value, and the other omits its
	// expected panes.
	alter := func(name, pattern, replacement string) []byte {
		renamed := bytes.Replace(sources[0], []byte("TestTrace_"), []byte("TestTrace_"+name), 1)
		return regexp.MustCompile(pattern).ReplaceAll(renamed, []byte(replacement))
	}
	out := goTest(t, append(sources, alter("Wrong", "(?s)(s\\.Want\\(.*?Value: `)", "${1}9"), alter("Missing", `s\.Want\(`, "func(...e) {}(")))
	failed := regexp.MustCompile(`--- FAIL: TestTrace_(\S+)`).FindAllStringSubmatch(out, -1)
	passed := strings.Count(out, "--- PASS: TestTrace_")
	if passed != len(sources) || len(failed) != 2 || !strings.HasPrefix(failed[0][1], "Wrong") || !strings.HasPrefix(failed[1][1], "Missing") {
		t.Fatalf("%d of %d exported tests pass; only the two altered copies should fail:\n%s", passed, len(sources), regexp.MustCompile(`(?m)^(=== RUN|--- PASS).*\n`).ReplaceAllString(out, ""))
	}
}

// goTest adds the sources to this package with an overlay, and returns the output of their tests.
func goTest(t *testing.T, sources [][]byte) string {
	dir, files := t.TempDir(), map[string]string{}
	for i, source := range sources {
		name := fmt.Sprintf("exported%04d_test.go", i)
		files[name] = filepath.Join(dir, name)
		must(t, os.WriteFile(files[name], source, 0o666))
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": files})
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o666))
	out, _ := exec.Command("go", "test", "-overlay", filepath.Join(dir, "overlay.json"), "-vet=off", "-count=1", "-v", "-run", "^TestTrace_", ".").CombinedOutput() // the caller checks each result
	return string(out)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
