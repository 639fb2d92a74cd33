package streamtest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
)

// SourceBatch limits sources to n elements per read; the default is several thousand. The panes of scripted streams
// are unaffected. The watermarks of other sources may advance sooner, which can make out-of-order elements late.
func SourceBatch(n int) Option { return func(o *options) { o.sourceBatchSize = n } }

// Replay runs p several times, and calls the want function after each job to check the captured elements. It uses one,
// two and five tasks per stage, each with a source batch size of one and with the default size. A result that depends
// on these settings indicates a bug in the pipeline. For example, an incorrect Merge method of a combiner can go
// unnoticed with a single task, which rarely merges accumulators.
//
//	counts := streamtest.Capture(perMinute)
//	streamtest.Replay(t, &p, func(t testing.TB) {
//		counts.WantPanes(t, ...)
//	})
//
// Replay stops at the first failure and reports the settings that caused it. If opts includes [Parallelism] or
// [SourceBatch], Replay does not vary that setting.
func Replay(t testing.TB, p *model.Pipeline, want func(t testing.TB), opts ...Option) {
	t.Helper()
	var o options
	for _, opt := range opts {
		opt(&o)
	}
	if o.run != nil {
		t.Fatal("Replay supports only the default runner, not RunBy; call Run for each configuration instead")
	}
	tasks, batches := []int{1, 2, 5}, []int{1, 0}
	if o.parallelism != 0 {
		tasks = []int{o.parallelism}
	}
	if o.sourceBatchSize != 0 {
		batches = []int{o.sourceBatchSize}
	}
	for _, n := range tasks {
		for _, batch := range batches {
			r := &replayTB{TB: t, settings: describeSettings(n, batch)}
			Run(r, p, append(slices.Clone(opts), Parallelism(n), SourceBatch(batch))...)
			want(r)
			if r.failed {
				return
			}
		}
	}
}

func describeSettings(tasks, batch int) string {
	s := fmt.Sprintf("with %d tasks per stage", tasks)
	if tasks == 1 {
		s = "with 1 task per stage"
	}
	switch batch {
	case 0:
		return s
	case 1:
		return s + ", and sources read one element at a time"
	}
	return fmt.Sprintf("%s, and sources read %d elements at a time", s, batch)
}

// A replayTB is the testing.TB for one job of a [Replay]. It prefixes failure messages with the job's settings.
type replayTB struct {
	testing.TB
	settings string
	failed   bool
}

// Error implements [testing.TB].
func (r *replayTB) Error(args ...any) {
	r.TB.Helper()
	r.failed = true
	r.TB.Error(r.withPrefix(args))
}

func (r *replayTB) Errorf(format string, args ...any) {
	r.TB.Helper()
	r.failed = true
	r.TB.Errorf("%s:\n%s", r.settings, fmt.Sprintf(format, args...))
}

func (r *replayTB) Fatal(args ...any) {
	r.TB.Helper()
	r.TB.Fatal(r.withPrefix(args))
}

func (r *replayTB) Fatalf(format string, args ...any) {
	r.TB.Helper()
	r.TB.Fatalf("%s:\n%s", r.settings, fmt.Sprintf(format, args...))
}

func (r *replayTB) withPrefix(args []any) string {
	return r.settings + ":\n" + strings.TrimSuffix(fmt.Sprintln(args...), "\n")
}

// Fail implements [testing.TB].
func (r *replayTB) Fail() {
	r.failed = true
	r.TB.Fail()
}
