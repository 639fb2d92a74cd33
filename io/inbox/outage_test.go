package inbox_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/internal/util/ctxtime"
	"github.com/millrace/millrace/io/inbox"
	"github.com/millrace/millrace/io/message"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
)

var errRefused = &net.OpError{Op: "dial", Err: errors.New("connection refused")}

// A remoteServer fails the commits of a service's sink while it has an error.
type remoteServer struct {
	err atomic.Pointer[error]
}

func (s *remoteServer) failWith(err error) { s.err.Store(&err) }

func (s *remoteServer) call() error {
	err := s.err.Load()
	if err == nil {
		return nil
	}
	return *err
}

func (s *service) startWith(strategy restart.Strategy, c direct.Checkpoints) job {
	p, in := s.pipeline()
	ctx, cancel := context.WithCancel(s.Context())
	progress := func(r runners.Report) { s.lastProgress.Store(new(r.String())) }
	j := job{s, direct.Runner{Checkpoints: c, Logger: quiet, Restart: strategy, Parallelism: 1, Progress: progress}.Start(ctx, p), in, cancel}
	s.Cleanup(j.crash)
	return j
}

// outage returns the explanation of the job's outage, or "".
func (j job) outage() string {
	for _, f := range j.Report().Findings {
		if f.Kind == runners.ServerUnavailable {
			return f.Why
		}
	}
	return ""
}

func (j job) expectOutage() {
	j.Helper()
	if r := j.Report(); !r.InboxOpen || !strings.Contains(j.outage(), "connection refused") {
		j.Fatalf("the job is %s, InboxOpen is %v, and the diagnostics are %v", r.State, r.InboxOpen, r.Findings)
	}
	if line := j.Report().String(); !strings.Contains(line, "is unavailable") {
		j.Errorf("the progress line looks healthy: %s", line)
	}
}

func (j job) expectRecovery(words string) {
	j.Helper()
	j.server.failWith(nil)
	time.Sleep(90 * time.Second)
	j.await(words, func() {})
	if why := j.outage(); why != "" {
		j.Errorf("the outage is still reported: %s", why)
	}
}

func TestAJobOutlastsAnOutageAndACrashWithinIt(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		c := direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")}
		j := s.startWith(restart.Default(), c)
		j.send("0")
		s.await("0", func() { time.Sleep(time.Second) })
		s.server.failWith(errRefused)
		j.send("a")
		time.Sleep(7 * time.Minute)
		j.expectOutage()
		if n := j.Report().Restart.Restarts; n != 0 {
			t.Errorf("%d restarts", n)
		}

		j.crash()
		j = s.startWith(restart.Default(), c)
		for _, word := range []string{"b", "c", "d"} {
			time.Sleep(3 * time.Minute)
			must(t, j.in.TryAppend(t.Context(), "", messages(word)))
		}
		j.expectOutage()
		j.expectRecovery("0 a b c d")
	})
}

func TestPendingOutputPausesTheSources(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it needs a large input")
	for _, tolerate := range []int{0, 1000} {
		inFakeTime(t, func(t *testing.T) {
			s := newService(t)
			j := s.startWith(restart.Default(), direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state"), Tolerate: tolerate})
			j.send("a")
			j.commits("a")
			before := j.Report().Checkpoints.Taken
			s.server.failWith(errRefused)
			for range 10 {
				must(t, j.in.Append(t.Context(), message.Message{Data: bytes.Repeat([]byte("x"), 1<<20)}))
				time.Sleep(11 * time.Second)
			}
			if r := j.Report(); r.Sources[0].Elements > 1+4 || r.Checkpoints.Taken > before+5 {
				t.Errorf("the job has read %d MiB, and taken %d checkpoints", r.Sources[0].Elements, r.Checkpoints.Taken)
			}

			s.server.failWith(nil)
			time.Sleep(time.Minute)
			j.crash()
			if len(s.committed) != 11 {
				t.Errorf("%d of 11 messages are committed", len(s.committed))
			}
		})
	}
}

func TestAJobOutlastsTheOutageOfASource(t *testing.T) {
	inFakeTime(t, func(t *testing.T) {
		s := newService(t)
		listens := 0
		s.receiver.Listen = func(context.Context, *inbox.Inbox) (func(), error) {
			listens++
			return func() {}, nil
		}
		s.receiver.Consume = func(ctx context.Context, _ *inbox.Inbox) error {
			for ctxtime.Sleep(ctx, time.Second) {
				if err := s.server.call(); err != nil {
					return err
				}
			}
			return nil
		}
		j := s.startWith(restart.Default(), direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")})
		j.send("a")
		j.commits("a")
		s.server.failWith(errRefused)
		time.Sleep(10 * time.Minute)
		if line := s.lastProgress.Load(); !strings.Contains(*line, "is unavailable") {
			t.Errorf("the last progress line looks healthy: %s", *line)
		}
		must(t, j.in.TryAppend(t.Context(), "", messages("b")))
		j.expectOutage()
		j.expectRecovery("a b")
		j.crash()
		if listens != 1 {
			t.Errorf("the listener has started %d times", listens)
		}
	})
}

func TestOtherErrorsAndExplicitStrategiesEndAJob(t *testing.T) {
	for _, c := range []struct {
		err      error
		strategy restart.Strategy
	}{
		{errors.New("no such table"), restart.Default()},
		{errRefused, restart.ExponentialDelay{Attempts: 2}},
		{errRefused, restart.None{}},
	} {
		inFakeTime(t, func(t *testing.T) {
			s := newService(t)
			s.server.failWith(c.err)
			j := s.startWith(c.strategy, direct.Checkpoints{Dir: filepath.Join(t.TempDir(), "state")})
			j.send("a")
			time.Sleep(7 * time.Minute)
			if state := j.Report().State; state != runners.Failed {
				t.Errorf("%v with %v: the job is %s", c.err, c.strategy, state)
			}
			if err := j.in.TryAppend(t.Context(), "", messages("b")); !errors.Is(err, inbox.ErrUnavailable) {
				t.Errorf("an append after the end returned %v", err)
			}
		})
	}
}

func TestAKafkaWorkerOutlastsAnOutage(t *testing.T) {
	s := newKafkaService(t)
	s.runner.Restart = restart.ExponentialDelay{Initial: time.Millisecond, Max: 50 * time.Millisecond, Attempts: 1, AwaitOutages: true}
	j := s.startWorker(s.runner)
	j.send("a")
	s.await("a", func() {})
	s.server.failWith(errRefused)
	j.send("b")
	awaitRestarts := func() {
		for j.Report().Restart.Restarts < 3 || j.outage() == "" {
			select {
			case <-j.Done():
				_, err := j.Wait()
				t.Fatal(err)
			case <-time.After(10 * time.Millisecond):
			}
		}
	}
	awaitRestarts()
	j.Stop()
	<-j.Done()
	j = s.startWorker(s.runner)
	awaitRestarts()
	j.send("c")
	s.server.failWith(nil)
	s.await("a b c", func() {})
}

// inFakeTime keeps state directories in memory, because the socket of a real one prevents fake time from advancing.
func inFakeTime(t *testing.T, f func(*testing.T)) {
	defer func(disk vfs.FS) { vfs.Default = disk }(vfs.Default)
	vfs.Default = vfs.NewMem()
	synctest.Test(t, f)
}
