package sqltables_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/sqljob"
)

// A joinApplication counts the pairs of orders of each shop, with workers of several releases.
type joinApplication struct {
	application
	orders int // of each shop
}

func releasedWorker(t *testing.T, release string) string {
	dir := os.Getenv("MILLRACE_RELEASES")
	if dir == "" {
		t.Skip("it needs the workers of earlier releases; run .ci/soak releases")
	}
	return filepath.Join(dir, release)
}

func (a *joinApplication) startWorker(program string) *sqljob.Job {
	script := a.script("SELECT l.shop, count(*) FROM t l JOIN t r ON l.shop = r.shop GROUP BY 1")
	return sqljob.StartProgram(a.t, program, script, "-runner", "kafka", "-brokers", a.brokers, "-app", "shops", "-key-groups", "2",
		"-transaction-every", "20ms", "-status", "127.0.0.1:0")
}

// processesOrders adds two orders to each shop, and waits for the results.
func (a *joinApplication) processesOrders(worker *sqljob.Job) {
	a.t.Helper()
	a.orders += 2
	want := "shop,total\n"
	for shop := range 8 {
		for i := range 2 {
			a.produce(fmt.Sprintf(`%d|{"shop": "s%d", "cents": 1, "items": 1}`, 100*shop+a.orders+i, shop))
		}
		want += fmt.Sprintf("s%d,%d\n", shop, a.orders*a.orders)
	}
	worker.Await(want, a.totals)
}

func TestWorkersOfAReleaseWithALowerLevelTakeTurns(t *testing.T) {
	t.Parallel()
	release := releasedWorker(t, "eaefd6e8")
	a := joinApplication{application: application{cluster: newCluster(t)}}
	old := a.startWorker(release)
	a.processesOrders(old)

	canary := a.startWorker(os.Args[0])
	canary.AwaitOutput("cannot read the state that this release writes")
	canary.Await("true", func() string { return fmt.Sprint(strings.HasPrefix(canary.Get("/readyz"), "ok")) })
	a.processesOrders(old)
	old.Stop()
	old = a.startWorker(release)
	a.processesOrders(old)
	canary.Stop()
	a.processesOrders(old)

	next := a.startWorker(os.Args[0])
	next.AwaitOutput("waiting to join")
	old.Stop()
	a.processesOrders(next)
	next.Stop()
	a.startWorker(release).Fails("a newer version of Millrace")
}

// The application has SQL, one source and no side input, so it needs only level 1. Release b1ae837f records that level, and
// 7ced5bcc does not.
func TestWorkersOfAReleaseWithTheSameLevelRunAlongside(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"7ced5bcc", "b1ae837f"} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			release := releasedWorker(t, commit)
			a := joinApplication{application: application{cluster: newCluster(t)}}
			old := a.startWorker(release)
			a.processesOrders(old)

			canary := a.startWorker(os.Args[0])
			canary.AwaitOutput("assigned key groups")
			a.processesOrders(canary)
			canary.Stop()
			a.processesOrders(old)
			old.Stop()
			a.processesOrders(a.startWorker(release))
		})
	}
}
