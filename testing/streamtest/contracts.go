package streamtest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/contracts"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/testing/internal/variations"
)

// CheckContracts fails the test if user code breaks a contract of the model. Such code may pass other tests, and still give
// wrong results on a cluster or after a restart. [RunJob] makes this check by default, and [Run] with this option. The failure
// names the line of the transform. These mistakes are reported:
//
//   - A function modifies its input, or a value that it has emitted.
//   - An element changes when it is encoded and decoded for a shuffle. A type's Equal method decides, if it has one.
//   - A combiner's Merge disagrees with its Add, or modifies its second argument. Floats may differ by rounding.
//   - A function downstream of a table gives different results for the same row, so that a retraction would not
//     match.
//
// As on a cluster, a transform receives decoded copies after a shuffle. For the last two checks, the functions are called again
// after the job; metrics omit those calls. A function without a context then sees other dates in time.Now.
//
// To check a combiner or another stateful transform of a table, the whole job is repeated. [Run] cannot do so if a source is
// not local, or a function receives a context. The test then fails, unless it has [CheckVariations] or [AssumeDeterministic].
//
// Only the first 10,000 elements of each input and output are checked. The option cannot be combined with [RunBy].
func CheckContracts() Option { return func(o *options) { o.watchContracts = watchContracts } }

// AssumeDeterministic accepts that [CheckContracts] cannot repeat the job to check the named transforms.
func AssumeDeterministic(names ...string) Option {
	return func(o *options) { o.assumedDeterministic = append(o.assumedDeterministic, names...) }
}

// watchContracts returns the context for the job, and the function to call after it.
func watchContracts(o *options, t testing.TB, p *model.Pipeline) (context.Context, func(jobErr error)) {
	checker := contracts.NewChecker()
	return engine.WithInterceptor(t.Context(), checker), func(jobErr error) {
		t.Helper()
		if reportViolations(t, checker, p) {
			return
		}
		err := o.checkTables(p, func() error {
			// A repetition runs on a simulated clock, which must not meet the connections of this run.
			if i := slices.IndexFunc(p.Nodes(), contracts.MayUseNetwork); i >= 0 {
				n := p.Nodes()[i]
				return fmt.Errorf("%w: %s at %v receives a context, and may call a service", errNotRepeated, contracts.NameOf(p, n), n.Site)
			}
			return repeatScripts(t, p, nil, repeatTables)
		})
		if jobErr == nil || !errors.Is(err, errNotChecked) { // the job's own error explains the omission
			report(t, err)
		}
	}
}

var (
	errNotRepeated = errors.New("the job is not repeated")
	errNotChecked  = errors.New("not checked for determinism")
)

// checkTables repeats a job that has tables. If that is impossible, it requires consent for the functions that remain unchecked.
func (o *options) checkTables(p *model.Pipeline, repeat func() error) error {
	unchecked := slices.DeleteFunc(slices.Clone(p.Nodes()), func(n *model.Node) bool { return !contracts.NeedsRepetition(n) })
	if err := contracts.CheckNames(p, "AssumeDeterministic", o.assumedDeterministic, unchecked); err != nil || !hasRetractions(p) {
		return err
	}
	err := repeat()
	if !errors.Is(err, errNotRepeated) && !errors.Is(err, variations.ErrBaseline) {
		return err
	}

	// CheckVariations makes the same comparison, or fails.
	i := slices.IndexFunc(unchecked, func(n *model.Node) bool { return !contracts.IsNamed(p, n, o.assumedDeterministic...) })
	if i < 0 || o.varyScripts != nil {
		return nil
	}
	name := contracts.NameOf(p, unchecked[i])
	return fmt.Errorf("%v: %s: %w; if the job needs no server, add the option CheckVariations(); to accept this, add AssumeDeterministic(%q)\n%v",
		unchecked[i].Site, name, errNotChecked, name, err)
}

func reportViolations(t testing.TB, checker *contracts.Checker, p *model.Pipeline) (found bool) {
	t.Helper()
	violations := checker.Finish(t.Context(), p, func(f func()) { atAnotherTime(t, f) })
	for _, violation := range violations {
		t.Error(violation)
	}
	return len(violations) > 0
}

func hasRetractions(p *model.Pipeline) bool {
	return slices.ContainsFunc(p.Collections(), func(c *model.Collection) bool { return c.Windowing.TakenBack != nil })
}

// atAnotherTime calls f on an earlier and a later date, if a synctest bubble can be started.
func atAnotherTime(t testing.TB, f func()) {
	runner, canRun := t.(interface {
		Run(string, func(*testing.T)) bool
	})
	if !canRun || scriptedjob.IsInBubble() {
		f()
		return
	}
	later := time.Now().Round(0).AddDate(11, 1, 10)
	runner.Run("contracts", func(t *testing.T) {
		synctest.Test(t, func(*testing.T) {
			time.Sleep(40*24*time.Hour + 3*time.Hour + 17*time.Minute) // the bubble starts at midnight on January 1, 2000
			f()
			time.Sleep(time.Until(later))
			f()
		})
	})
}
