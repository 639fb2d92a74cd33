package streamsql_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
)

// successions shows the order of each shop's rows, and the peers of each row.
const successions = `SELECT concat_ws(' ', id, max(id) OVER w, count(*) OVER w) FROM orders WINDOW w AS (PARTITION BY shop ORDER BY at)`

const waitingOrders = 600

// newWaitingJob returns a job whose orders all wait for the watermark, and exceed its memory. Each pair of IDs has one shop
// and time, and the orders are shuffled.
func newWaitingJob(t *testing.T) *job {
	j := newJob(t)
	j.delay = time.Hour
	j.sourceBatch = 8
	j.checkpoints.Memory = 16 << 10
	for _, id := range rand.New(rand.NewPCG(1, 1)).Perm(waitingOrders) {
		pair := id / 2
		j.orders = append(j.orders, Order{id, fmt.Sprint(pair % 3), 1, at(1) + model.Timestamp(pair)*333_333})
	}
	return j
}

func (j *job) wantSuccessions(t *testing.T) {
	t.Helper()
	var want []string
	for id := range waitingOrders {
		want = append(want, fmt.Sprint(id, id|1, 2*(id/2/3+1)))
	}
	j.wantAfterALeap(t, want, successions)
}

// wantAfterALeap moves the watermark past all orders, and checks the result.
func (j *job) wantAfterALeap(t *testing.T, want []string, sql string) {
	t.Helper()
	slices.Sort(want)
	j.awaitedRows = len(want)
	j.want(t, strings.Join(want, "; "), sql, Order{-1, "", 0, at(day)})
}

func TestWindowFunctionsSortMoreWaitingRowsThanFitInMemory(t *testing.T) {
	j := newWaitingJob(t)
	j.want(t, "", successions)
	j.wantSuccessions(t)
}

// The timestamp of a window's result is not its window_end, but the last microsecond before that.
func TestWindowFunctionsOrderWaitingResultsOfWindows(t *testing.T) {
	const sql = `SELECT concat_ws(' ', shop, min(id), lag(min(id)) OVER (PARTITION BY shop ORDER BY window_end))
		FROM TUMBLE(orders, at, INTERVAL '100' MILLISECOND) GROUP BY shop, window_start, window_end`
	want := []string{"0 0", "1 2", "2 4"}
	for id := 6; id < waitingOrders; id += 2 {
		want = append(want, fmt.Sprint(id/2%3, id, id-6))
	}
	newWaitingJob(t).wantAfterALeap(t, want, sql)
}

func TestReleasingACrowdedSecondDoesNotLoadAKeyForEachRow(t *testing.T) {
	const rows, shops = 8000, 8
	j := newJob(t)
	j.delay = time.Hour
	j.checkpoints.Memory = 256 << 10
	for _, id := range rand.New(rand.NewPCG(1, 1)).Perm(rows) {
		j.orders = append(j.orders, Order{id, fmt.Sprint(id % shops), 1, at(1) + model.Timestamp(id)})
	}

	// The result has only the rows that are out of order, and the last one of each shop.
	sql := fmt.Sprintf("SELECT concat(id) FROM orders QUALIFY id - lag(id) OVER (PARTITION BY shop ORDER BY at) <> %d OR id >= %d", shops, rows-shops)
	j.want(t, "", sql)
	j.wantAfterALeap(t, strings.Fields("7992 7993 7994 7995 7996 7997 7998 7999"), sql)
	if loaded := j.report.Checkpoints.Paging.Loaded; loaded == 0 || loaded > rows/10 {
		t.Errorf("%d entries were read back for %d rows", loaded, rows)
	}
}

// testdata/waiting is a checkpoint of that job, in which most rows are in the windows of their seconds. Every later version must
// continue from it, so never write it again.
func TestStoredWaitingRowsOpen(t *testing.T) {
	j := newWaitingJob(t)
	if err := os.CopyFS(j.checkpoints.Dir, os.DirFS("testdata/waiting")); err != nil {
		t.Fatal(err)
	}
	j.wantSuccessions(t)
}
