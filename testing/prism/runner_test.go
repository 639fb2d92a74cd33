package prism_test

import (
	"context"
	"flag"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	_ "github.com/millrace/millrace/testing/prism/prismrunner"
	"github.com/millrace/millrace/testing/runnertest"
	"github.com/millrace/millrace/transforms"
)

func open(t *testing.T, s runnertest.Setup) runners.Runner {
	driver, _ := runners.NewDriver("prism")
	driver.AddFlags(flag.NewFlagSet("", flag.PanicOnError)) // sets the defaults
	s.CheckpointEvery = 100 * time.Millisecond
	r, err := driver.Open(s.Settings)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTheRunnerIsValid(t *testing.T) {
	runnertest.Check(t, runnertest.Config{Open: open, Quick: !*all})
}

func TestAProgramSelectsTheRunner(t *testing.T) {
	var total atomic.Int64
	p := millrace.Program{Flags: flag.NewFlagSet("", flag.ContinueOnError), Build: func(p *model.Pipeline) error {
		transforms.ForEach(transforms.Create[int64](p, 1, 2, 3), func(n int64) { total.Add(n) })
		return nil
	}}
	if code := p.Run([]string{"-runner=prism", "-prism-key-groups=2"}, t.Output(), t.Output()); code != millrace.ExitOK || total.Load() != 6 {
		t.Errorf("got the exit code %d and the total %d", code, total.Load())
	}
}

// The compiler would allow internal packages, because this module's path is below Millrace's.
func TestTheModuleImportsOnlyPublicPackages(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Imports}} {{.TestImports}} {{.XTestImports}}", "./...").Output()
	if imports := string(out); err != nil || strings.Contains(imports, "/internal") || !strings.Contains(imports, "/runnertest") {
		t.Errorf("got the error %v and the imports:\n%s", err, imports)
	}
}

// Prism panics if a deadline ends one of its worker's calls.
func TestADeadlineEndsTheJob(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	p := new(model.Pipeline)
	transforms.ForEach(transforms.Create(p, 1), func(int) {
		<-ctx.Done()
		time.Sleep(100 * time.Millisecond)
	})

	job, err := open(t, runnertest.Setup{}).Submit(ctx, p)
	if err == nil {
		_, err = job.Wait()
	}
	if err == nil {
		t.Error("the job has finished after its deadline")
	}
}
