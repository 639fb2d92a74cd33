package transforms_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/transforms"
)

func ExampleLimitRate() {
	var p model.Pipeline
	cities := transforms.Create(&p, "Lima", "Oslo", "Quito")
	printAll(transforms.LimitRate(cities, 1000, time.Second))
	// Unordered output:
	// Lima
	// Oslo
	// Quito
}

// For any number of tasks, no one-second interval exceeds the rate limit.
func TestRateIsSharedByAllTasks(t *testing.T) {
	for _, tasks := range []int{1, 4} {
		synctest.Test(t, func(t *testing.T) {
			const all, rate = 1000, 50
			var p model.Pipeline
			var mu sync.Mutex
			var passed []time.Time
			transforms.ForEach(transforms.LimitRate(transforms.GenerateSequence(&p, source.Sequence{To: all}), rate, time.Second), func(int64) {
				mu.Lock()
				defer mu.Unlock()
				passed = append(passed, time.Now())
			})
			begun := time.Now()
			if _, err := (direct.Runner{Parallelism: tasks}).Run(t.Context(), &p); err != nil {
				t.Fatal(err)
			}
			if took, least := time.Since(begun), (all-1)*time.Second/rate; len(passed) != all || took < least || took > least+time.Second {
				t.Errorf("%d tasks: %d elements passed in %v; want %d in %v", tasks, len(passed), took, all, least)
			}
			for i := range passed {
				if n := i + 1; n > 1+int(passed[i].Sub(begun)*rate/time.Second) {
					t.Fatalf("%d tasks: %d elements had passed after %v", tasks, n, passed[i].Sub(begun))
				}
			}
		})
	}
}

// An open source wraps a sequence so that it never finishes. It calls dry when it runs out of numbers.
type open struct {
	source.Sequence
	dry func()
}

type neverEndingReader struct {
	source.Reader[int64]
	dry func()
}

func (o open) Open(ctx context.Context, s source.Split) (source.Reader[int64], error) {
	r, err := o.Sequence.Open(ctx, s)
	return neverEndingReader{r, o.dry}, err
}

func (r neverEndingReader) Read(ctx context.Context, limit int, emit func(*int64, model.Timestamp)) (source.Status, error) {
	status, err := r.Reader.Read(ctx, limit, emit)
	if status.Done {
		r.dry()
		status = source.Status{ResumeAfter: time.Millisecond}
	}
	return status, err
}

// The job is stopped and resumed while elements are being throttled. Each element is counted exactly once.
func TestThrottledElementsCountOnce(t *testing.T) {
	const all = 20_000
	dir := t.TempDir()
	sum := int64(-1)
	for runs := 1; ; runs++ {
		var p model.Pipeline
		stopped, seen := make(chan struct{}), 0
		stop := sync.OnceFunc(func() { close(stopped) })
		var numbers source.Source[int64] = source.Sequence{To: all}
		if runs < 3 {
			numbers = open{source.Sequence{To: all}, stop}
		}
		slowly := transforms.LimitRate(transforms.Read(&p, numbers, model.Name("Numbers")), 100_000, time.Second)
		counted := transforms.Map(slowly, func(n int64) int64 {
			if seen++; seen == 50 && runs < 3 {
				stop()
			}
			return n
		})
		transforms.ForEach(transforms.CombineGlobally(counted, transforms.Sum), func(n int64) { sum = n })
		_, err := direct.Runner{Parallelism: 1, Stop: stopped, SourceBatch: 10, Checkpoints: direct.Checkpoints{Dir: dir, Every: time.Millisecond}}.Run(t.Context(), &p)
		switch {
		case errors.Is(err, runners.ErrStopped):
			continue
		case err != nil:
			t.Fatal(err)
		}
		if sum != all*(all-1)/2 {
			t.Errorf("the sum is %d after %d runs", sum, runs)
		}
		return
	}
}
