package cdc_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/testutil/waiting"
	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/killtest"
	"github.com/millrace/millrace/transforms"
)

var (
	kills       = flag.Int("kills", 5, "how many processes are killed")
	serverKills = flag.Int("server-kills", 2, "how many times the server is killed")
	killServer  = flag.String("kill-server", "", "a `command` that kills the server and restarts it")
)

const rows, rounds, transactions = 100_000, 2, 40

var fill = fmt.Sprintf("INSERT INTO items SELECT generate_series(1, %d)", rows)

// increment updates every row to the version number given by round, in transactions that span all key ranges. The
// updates are idempotent, so it retries them while the server is down.
func increment(t testing.TB, url string, round int) {
	for slice := range transactions {
		sql := fmt.Sprintf("UPDATE items SET n = %d WHERE n = %[1]d - 1 AND id %% %d = %d", round, transactions, slice)
		for deadline := time.Now().Add(time.Minute); execute(url, sql) != nil; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Error(execute(url, sql))
				return
			}
		}
	}
}

// versions fails the job unless each row has one snapshot event followed by each later version exactly once. It emits
// the rows that reach the last version.
func versions(changes model.PCollection[pgio.Change[item]], last int) model.PCollection[string] {
	version := state.NewValue[int]("version")
	byID := transforms.KeyBy(changes, func(c pgio.Change[item]) int64 { return c.Row.ID })
	return transforms.DoKeyed(byID, []state.Cell{version}, func(_ context.Context, e *transforms.Keyed[int64, pgio.Change[item]], out transforms.Output[string]) error {
		n, known := version.Lookup(e)
		if known == (e.Value.Op == pgio.Snapshot) || known && e.Value.Row.N != n+1 {
			return fmt.Errorf("%+v follows version %d (known: %t)", e.Value, n, known)
		}
		if version.Set(e, e.Value.Row.N); e.Value.Row.N == last {
			out.Emit(fmt.Sprint(e.Key))
		}
		return nil
	})
}

var counting = killtest.Program{Name: "versions", Outputs: []string{"out*"}, Run: func(dir string) error {
	var o pgio.Options
	b, err := os.ReadFile(filepath.Join(dir, "options"))
	if err == nil {
		err = json.Unmarshal(b, &o)
	}
	if err != nil {
		return err
	}
	// Kills are triggered by checkpoints, so request checkpoints only after progress. Otherwise most kills would hit a
	// job that is still connecting.
	var p model.Pipeline
	var events atomic.Int64
	progress := make(chan pgio.Op, 1)
	changes := pgio.Changes[item](&p, o)
	transforms.ForEach(changes, func(c pgio.Change[item]) {
		if events.Add(1)%1000 == 0 && len(progress) == 0 {
			progress <- c.Op
		}
	})
	textio.Write(versions(changes, rounds), filepath.Join(dir, "out"), textio.WriteOptions{})
	job := direct.Runner{Parallelism: 2, SourceBatch: 70, Checkpoints: direct.Checkpoints{Dir: filepath.Join(dir, "state"), Every: 2 * time.Second}}.Start(ctx, &p)
	for {
		select {
		case op := <-progress:
			// For the test's log, record the phase of this process.
			_ = os.WriteFile(filepath.Join(dir, fmt.Sprint("phase-", os.Getpid(), "-", op)), nil, 0o600)
			_, _ = job.Checkpoint(ctx, "") // Wait reports failures
		case <-time.After(500 * time.Millisecond):
			// The replication slot advances past the writer's last LSN only after a checkpoint includes that LSN.
			if end, err := os.ReadFile(filepath.Join(dir, "end")); err == nil {
				if n, _ := queryInt(o.URL, "SELECT count(*) FROM pg_replication_slots WHERE database = current_database() AND confirmed_flush_lsn - '0/0' + 1 >= "+string(end)); n > 0 {
					job.Stop()
				}
			}
		case <-job.Done():
			if _, err := job.Wait(); !errors.Is(err, runners.ErrStopped) {
				return err
			}
			return nil
		}
	}
}}

func TestMain(m *testing.M) {
	// Only subtests with short transactions are parallel, because a new slot waits for the transactions of all databases.
	waiting.Overlap(4)
	os.Exit(killtest.Main(m, counting, shop, bank))
}

func TestKilledProgramReadsEachChangeOnce(t *testing.T) {
	d := newDatabase(t)
	var writer sync.WaitGroup
	defer writer.Wait()
	program := counting
	var parent string
	program.Prepare = func(dir string) error {
		parent = filepath.Dir(dir)
		writer.Wait()
		d.dropSlot()
		d.exec("DROP TABLE IF EXISTS items; DROP PUBLICATION IF EXISTS "+d.Slot, items, fill)
		writer.Go(func() {
			for round := range rounds {
				increment(t, d.URL, round+1)
			}
			// Emit the end marker only once the job is streaming, so that the job cannot stop during its snapshot.
			eventually(t, "the job streams", func() bool {
				n, _ := queryInt(d.URL, "SELECT count(*) FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datname = current_database()")
				return n > 0
			})
			end, err := queryInt(d.URL, "SELECT (pg_logical_emit_message(true, 'end', '') - '0/0')::bigint")
			if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "end"), fmt.Append(nil, end), 0o600)); err != nil {
				t.Error(err)
			}
		})
		b, _ := json.Marshal(d.Options)
		return os.WriteFile(filepath.Join(dir, "options"), b, 0o600)
	}
	program.Test(t, thorough.Size(2, *kills))
	for _, op := range []string{"snapshot", "update"} {
		processes, _ := filepath.Glob(filepath.Join(parent, "*", "phase-*-"+op))
		t.Logf("%d processes checkpointed %s events", len(processes), op)
	}
}

func TestKilledServerDeliversEachChangeOnce(t *testing.T) {
	command := strings.Fields(*killServer)
	if len(command) == 0 {
		t.Skip("enable with: -kill-server='PATH kill', where PATH is the built testing/services/postgres")
	}
	d := newDatabase(t, items, fill)
	var p model.Pipeline
	var complete atomic.Int64
	transforms.ForEach(versions(pgio.Changes[item](&p, d.Options), *serverKills), func(string) { complete.Add(1) })
	failed, drain := start(t, &p, direct.Runner{Parallelism: 2, Checkpoints: direct.Checkpoints{Dir: t.TempDir(), Every: 100 * time.Millisecond}})
	for round := range *serverKills {
		// The first kill interrupts the snapshot, and the others interrupt replication.
		connected := "SELECT count(*) FROM pg_replication_slots WHERE active AND database = current_database()"
		if round == 0 {
			connected = "SELECT count(*) FROM pg_locks WHERE relation = 'items'::regclass AND mode = 'AccessShareLock'"
		}
		var writer sync.WaitGroup
		writer.Go(func() { increment(t, d.URL, round+1) })
		eventually(t, "the job reads", func() bool { return len(failed) > 0 || d.int(connected) > 0 })
		if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		writer.Wait()
	}
	must(t, drain())
	if complete.Load() != rows {
		t.Errorf("%d rows reached the last version, want %d", complete.Load(), rows)
	}
}
