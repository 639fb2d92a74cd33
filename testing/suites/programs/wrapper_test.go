package programs

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/distributed"
	"github.com/millrace/millrace/runners/kafka"
)

func init() {
	for _, name := range []string{"direct", "kafka", "distributed"} {
		runners.Register("wrapped"+name, func() runners.Driver { return wrapper(name) })
	}
}

// A wrapper extends the runner of that name.
type wrapper string

func (w wrapper) Wraps() string        { return string(w) }
func (wrapper) AddFlags(*flag.FlagSet) {}

func (wrapper) Open(s runners.Settings) (runners.Runner, error) {
	switch r := s.Wrapped.(type) {
	case distributed.Runner:
		r.KeyGroups = 3
		return refusingRunner{r}, nil
	case kafka.Runner:
		return nil, fmt.Errorf("app %s, quarantine after %d", r.App, r.QuarantineAfter)
	}
	r := s.Wrapped.(direct.Runner)
	return batchRunner{r, fmt.Sprint("retain", r.Checkpoints.Retain)}, nil
}

// A refusingRunner shows its settings in its errors.
type refusingRunner struct{ distributed.Runner }

func (r refusingRunner) Submit(context.Context, *model.Pipeline) (runners.Job, error) {
	return nil, fmt.Errorf("partial %s, quarantine in %s, %d arguments", r.AllowPartial, r.QuarantineDir, len(r.Arguments))
}

func (r refusingRunner) Work(context.Context, *model.Pipeline) error {
	return fmt.Errorf("working with %d key groups", r.KeyGroups)
}

func TestAWrapperHasTheFlagsOfTheWrappedRunner(t *testing.T) {
	for args, want := range map[string]string{
		"distributed -allow-partial=Sum -quarantine-after=1 -quarantine-dir=q": "partial Sum, quarantine in q, 4 arguments",
		"distributed -work":                                     "working with 3 key groups",
		"distributed -engine=spark -explain":                    "stage 0",
		"distributed -h":                                        "  -endpoint address\n",
		"distributed -state-dir=s":                              "does not support -state-dir",
		"distributed -app=orders":                               "-app requires -runner=kafka",
		"kafka -app=orders -quarantine-after=2":                 "app orders, quarantine after 2",
		"direct -work":                                          "-work requires -runner=distributed",
		"direct -checkpoint-retain=5 -state-dir=" + t.TempDir(): "app=retain5",
	} {
		if got := runProgram(sums, strings.Fields("-runner=wrapped"+args)...); !strings.Contains(got.stdout+got.stderr, want) {
			t.Errorf("%s: got %+v, want %q", args, got, want)
		}
	}
}
