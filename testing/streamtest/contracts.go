package streamtest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
)

// CheckContracts fails the test if user code breaks a contract of the model. Such code may pass other tests, and still give
// wrong results on a cluster or after a restart. The failure names the line of the transform. These mistakes are reported:
//
//   - A function modifies its input, or a value that it has emitted.
//   - An element changes when it is encoded and decoded for a shuffle. A type's Equal method decides, if it has one.
//   - A combiner's Merge disagrees with its Add, or modifies its second argument. Floats may differ by rounding.
//   - An element-wise function downstream of a table gives different results for the same row, so that a retraction would not
//     match.
//
// As on a cluster, a transform receives decoded copies after a shuffle. For the last two checks, the functions are called again
// after the job; metrics omit those calls. A function without a context then sees another time in time.Now.
//
// Only the first 10,000 elements of each input and output are checked. The option cannot be combined with [RunBy].
func CheckContracts() Option { return func(o *options) { o.checksContracts = true } }

// watchContracts returns the context for the job, and the function to call after it.
func (o *options) watchContracts(t testing.TB, p *model.Pipeline) (context.Context, func()) {
	t.Helper()
	if !o.checksContracts {
		return t.Context(), func() {}
	}
	if o.run != nil {
		t.Fatal("CheckContracts needs the direct runner; check the contracts in a separate run without RunBy")
	}
	checker := contracts.NewChecker(p)
	return engine.WithInterceptor(t.Context(), checker), func() {
		t.Helper()
		for _, violation := range checker.Finish(t.Context(), func(f func()) { atAnotherTime(t, f) }) {
			t.Error(violation)
		}
	}
}

// atAnotherTime calls f on a simulated clock, if a synctest bubble can be started.
func atAnotherTime(t testing.TB, f func()) {
	runner, canRun := t.(interface {
		Run(string, func(*testing.T)) bool
	})
	if !canRun || isInSynctestBubble() {
		f()
		return
	}
	runner.Run("contracts", func(t *testing.T) {
		synctest.Test(t, func(*testing.T) {
			time.Sleep(40*24*time.Hour + 3*time.Hour + 17*time.Minute) // the bubble starts at midnight on January 1, 2000
			f()
		})
	})
}
