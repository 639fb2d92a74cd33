package local_test

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/millrace/millrace/local"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
)

func TestAProgramResumesFromItsStateDirectory(t *testing.T) {
	var log bytes.Buffer
	var seen []int
	args, reports := []string{"-state-dir", t.TempDir(), "-parallelism", "1"}, 0
	for range 2 {
		code := local.Program{
			Flags: flag.NewFlagSet("test", flag.ContinueOnError),
			Build: func(p *model.Pipeline) error {
				transforms.ForEach(transforms.Create(p, 1, 2, 3), func(n int) { seen = append(seen, n) })
				return nil
			},
			Then: func(runners.Report) error { reports++; return nil },
		}.Run(args, &log, &log)
		if code != 0 {
			t.Fatalf("exit code %d:\n%s", code, &log)
		}
	}
	if len(seen) != 3 || reports != 2 {
		t.Errorf("two executions saw %v and called Then %d times", seen, reports)
	}
}

func TestAnotherRunnerIsRejectedWithTheRemedy(t *testing.T) {
	var log bytes.Buffer
	fs := flag.NewFlagSet("test", flag.ContinueOnError)
	fs.SetOutput(&log)
	code := local.Program{Flags: fs, Build: func(*model.Pipeline) error { return nil }}.Run([]string{"-runner=kafka"}, &log, &log)
	if code != 2 || !strings.Contains(log.String(), "call millrace.Main") {
		t.Errorf("exit code %d:\n%s", code, &log)
	}
}

func TestFlagsExplainAndDiff(t *testing.T) {
	var o local.Options
	fs := flag.NewFlagSet("test", flag.ContinueOnError)
	o.AddFlags(fs)
	dir := t.TempDir()
	if err := fs.Parse([]string{"-state-dir", dir, "-runner=direct"}); err != nil || o.StateDir != dir {
		t.Fatalf("StateDir is %q: %v", o.StateDir, err)
	}
	named := func(name string) *model.Pipeline {
		var p model.Pipeline
		transforms.ForEach(transforms.CreateList(&p, []int{1}, model.Name(name)), func(int) {})
		return &p
	}
	if text, err := local.Explain(named("before")); err != nil || !strings.Contains(text, "before") {
		t.Errorf("Explain returned %q, %v", text, err)
	}
	if _, err := local.Run(t.Context(), named("before"), o); err != nil {
		t.Fatal(err)
	}
	if diff, err := local.Diff(t.Context(), named("after"), o); err != nil || !strings.Contains(fmt.Sprint(diff), "before") {
		t.Errorf("Diff returned %v, %v", diff, err)
	}
	var invalid model.Pipeline
	transforms.ForEach(transforms.Create(&invalid, 1), nil)
	if _, err := local.Explain(&invalid); !errors.As(err, new(*local.ConstructionError)) {
		t.Errorf("Explain of an invalid pipeline returned %v", err)
	}
}

func TestNoClusterClientIsLinked(t *testing.T) {
	deps, err := exec.Command("go", "list", "-deps", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, heavy := range []string{"google.golang.org/grpc", "github.com/apache/beam", "github.com/twmb/franz-go"} {
		if bytes.Contains(deps, []byte(heavy)) {
			t.Errorf("package local links %s", heavy)
		}
	}
}
