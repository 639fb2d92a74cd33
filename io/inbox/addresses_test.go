package inbox_test

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/millrace/millrace/internal/runner/outagewait"
	"github.com/millrace/millrace/internal/util/outage"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
)

type addressedSink struct {
	sink.Sink[string]
	address string
}

func (s addressedSink) Endpoint() outage.Endpoint { return outage.Endpoint{Address: s.address} }

func (j job) expectFailure(text string) {
	j.Helper()
	select {
	case <-j.Done():
	case <-time.After(30 * time.Second):
		j.Fatalf("the job still runs: %v", j.Report())
	}
	if _, err := j.Wait(); err == nil || !strings.Contains(err.Error(), text) {
		j.Fatalf("got %v, want an error with %q", err, text)
	}
}

// mistypeAndCorrect gives a sink a wrong address at its first start, and again in an edit.
func mistypeAndCorrect(s *service, start func() job) {
	s.address = "typo:1"
	s.server.failWith(errRefused)
	j := start()
	j.send("a")
	j.expectFailure("has never worked with the server at typo:1")

	// A restart does not make the address right.
	start().expectFailure("has never worked with the server at typo:1")

	s.address = "db:5432"
	s.server.failWith(nil)
	j = start()
	s.await("a", func() {})
	j.Stop()
	<-j.Done()

	s.address = "typo:2"
	s.server.failWith(errRefused)
	j = start()
	j.send("b")
	j.expectFailure("has never worked with the server at typo:2")

	// The right server has gone down meanwhile.
	s.address = "db:5432"
	j = start()
	for j.outage() == "" {
		select {
		case <-j.Done():
			_, err := j.Wait()
			s.Fatal(err)
		case <-time.After(10 * time.Millisecond):
		}
	}
	s.server.failWith(nil)
	s.await("a b", func() {})
}

func TestAWrongAddressEndsTheJobAndLosesNothing(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		c := direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state"), Every: time.Second}
		mistypeAndCorrect(s, func() job { return s.startWith(restart.Default(), c) })
	})
}

func TestAWrongAddressEndsAKafkaWorkerAndLosesNothing(t *testing.T) {
	s := newKafkaService(t)
	s.runner.Restart = restart.ExponentialDelay{Initial: time.Millisecond, Max: 50 * time.Millisecond, Attempts: 1, AwaitOutages: true}
	mistypeAndCorrect(s.service, func() job { return s.startWorker(s.runner) })
}

func TestAFirstStartAgainstAReplicaEndsTheJob(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		s.address = "replica:5432"
		s.server.failWith(outage.MarkReadOnly(errRefused))
		j := s.startWith(restart.Default(), direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")})
		j.send("a")
		j.expectFailure("has never written to the server at replica:5432, which is read-only")
	})
}

func TestARestoredJobKeepsItsHistoryOfServers(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		s.address = "db:5432"
		first := filepath.Join(t.TempDir(), "state")
		j := s.startWith(restart.Default(), direct.Checkpoints{Dir: first})
		j.send("a")
		j.commits("a")
		j.checkpoint()
		j.crash()

		s.server.failWith(errRefused)
		restore := func() job {
			j := s.startWith(restart.Default(), direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state"), Restore: first})
			j.send("b")
			return j
		}
		s.address = "typo:1"
		restore().expectFailure("has never worked with the server at typo:1")

		s.address = "db:5432"
		j = restore()
		time.Sleep(time.Minute)
		j.expectOutage()
		j.expectRecovery("a b")
	})
}

func TestAStoredFileOfServersIsRead(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		s.address = "db:5432"
		s.server.failWith(outage.MarkReadOnly(errRefused))
		c := direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")}
		j := s.startWith(restart.Default(), c)
		j.send("a")
		j.expectFailure("has never written")

		const sample = `["reached db:5432","wrote db:5432"]`
		file, err := vfs.Default.Create(filepath.Join(c.Dir, "SERVERS"), vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		_, err = file.Write([]byte(sample))
		if err := errors.Join(err, file.Close()); err != nil {
			t.Fatal(err)
		}
		j = s.startWith(restart.Default(), c)
		time.Sleep(time.Minute)
		j.expectRecovery("a")
	})
}

func TestStateWithoutAHistoryTrustsItsAddresses(t *testing.T) {
	s := newService(t)
	s.address = "db:5432"
	p, _ := s.pipeline()
	for _, stored := range [][]string{nil, {}} {
		history := outagewait.NewHistory(p)
		history.Restore(stored)
		out := p.Nodes()[len(p.Nodes())-1].Name
		if got := history.HasWorked(out, outage.MarkReadOnly(errRefused)); got != (stored == nil) {
			t.Errorf("after restoring %#v, HasWorked = %v", stored, got)
		}
	}
}
