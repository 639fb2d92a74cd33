package ontime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/runners/restart"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

const (
	idleTimeout   = 20 * time.Millisecond
	windowSeconds = 10
	// firstSecond precedes the start of the fake clock, because the watermark ignores events of the future.
	firstSecond = 900_000_000
	// stepTimeout only ends a test that hangs.
	stepTimeout = 5 * time.Minute
)

var errWrongCount = errors.New("wrong count")

// A scenario is the life of one job.
type scenario struct {
	Backend
	ctx      context.Context
	rng      *rand.Rand
	stateDir string
	busy     memoryLog
	log      lockedText

	clock int64         // the time of the latest event
	want  map[int64]int // the naive count, by the start of the window

	parallelism int
	job         runners.Job
	abort       context.CancelFunc

	mu  sync.Mutex
	got map[int64][]int // a restored job emits some windows again
}

func newScenario(t *testing.T, seed uint64, b Backend) *scenario {
	s := &scenario{Backend: b, ctx: t.Context(), rng: rand.New(rand.NewPCG(seed, 0)), clock: firstSecond}
	s.stateDir = filepath.Join(t.TempDir(), "state") // absent from the disk in fake time, so the job opens no control socket
	s.Partitions = max(s.Partitions, 1)
	s.parallelism = 1 + s.rng.IntN(3)
	s.want = map[int64]int{}
	s.got = map[int64][]int{}
	return s
}

// A step leaves the job running, with new events.
type step struct {
	name string
	run  func() error
}

func (s *scenario) run() error {
	defer s.kill()

	// A kill before the first checkpoint would start a new job, which may read existing events in another order.
	steps := []step{{"the start", s.startEmpty}, {"a rescale with a backlog", s.rescale}}
	others := []step{{"a burst", s.burst}, {"a kill", s.crash}}
	for _, o := range s.Obstacles {
		others = append(others, step{o.Name, func() error { return s.obstruct(o) }})
	}
	for _, i := range s.rng.Perm(len(others)) {
		steps = append(steps, others[i])
	}

	for _, step := range steps {
		err := step.run()
		if err == nil {
			err = s.awaitCounts()
		}
		if err != nil {
			return fmt.Errorf("after %s: %w", step.name, err)
		}
	}
	return s.stop()
}

// startEmpty closes windows although the source has never had an event.
func (s *scenario) startEmpty() error {
	s.deploy()
	s.closeWindow()
	return nil
}

func (s *scenario) burst() error {
	s.addEvents()
	return nil
}

func (s *scenario) rescale() error {
	if err := s.stop(); err != nil {
		return err
	}
	s.restartWithBacklog()
	return nil
}

func (s *scenario) crash() error {
	s.addEvents()
	time.Sleep(time.Duration(s.rng.IntN(300)) * time.Millisecond)
	s.kill()
	s.restartWithBacklog()
	return nil
}

func (s *scenario) restartWithBacklog() {
	s.parallelism = 1 + (s.parallelism+s.rng.IntN(2))%3 // another one of 1, 2 and 3
	if s.NeedsJob {
		s.deploy()
		s.addEvents()
		return
	}
	s.addEvents()
	s.deploy()
}

func (s *scenario) obstruct(o Obstacle) error {
	defer o.Begin()()
	pause := cmp.Or(o.Duration, 400*time.Millisecond)
	time.Sleep(pause)
	s.addEvents()
	time.Sleep(pause)
	return nil
}

// addEvents adds events of several windows. The partitions get very different shares.
func (s *scenario) addEvents() {
	busiest := s.rng.IntN(s.Partitions)
	s.Append(busiest, s.nextEvent())
	for range 20 + s.rng.IntN(30) {
		switch draw := s.rng.IntN(6); {
		case draw < 2 || s.clock%windowSeconds == 0: // a window of only late events would never be emitted
			s.busy.add(s.nextEvent())
		case draw < 5:
			s.Append(busiest, s.nextEvent())
		default:
			s.Append(s.rng.IntN(s.Partitions), s.nextEvent())
		}
	}
	s.closeWindow()
}

// closeWindow adds events to the busy source, up to the middle of the next window. The current window then closes only if
// all splits of the tested source are idle.
func (s *scenario) closeWindow() {
	for end := windowOf(s.clock) + windowSeconds*3/2; s.clock < end; {
		s.busy.add(s.nextEvent())
	}
}

func (s *scenario) nextEvent() int64 {
	s.clock++
	s.want[windowOf(s.clock)]++
	return s.clock
}

func windowOf(second int64) int64 { return second - second%windowSeconds }

func (s *scenario) pipeline() *model.Pipeline {
	p := new(model.Pipeline)
	tested := s.Read(p, source.Monotonic().IdleAfter(idleTimeout))
	busy := transforms.Read(p, source.WithEventTime(&s.busy, timestampOf, source.Monotonic()), model.Name("Busy"))
	ones := transforms.Map(transforms.Flatten(tested, busy), func(second int64) model.KV[int64, int] { return model.KVOf(windowOf(second), 1) })
	windows := transforms.Window(ones, model.WindowingStrategy{Windows: windowing.Fixed{Size: windowSeconds * time.Second}})
	transforms.ForEach(transforms.CombinePerKey(windows, transforms.Sum[int]), s.record)
	return p
}

func (s *scenario) record(count model.KV[int64, int]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.got[count.Key] = append(s.got[count.Key], count.Value)
}

// awaitCounts waits for all windows that the latest event closes.
func (s *scenario) awaitCounts() error {
	for deadline := time.Now().Add(stepTimeout); ; time.Sleep(10 * time.Millisecond) {
		open, err := s.compareCounts()
		if err != nil || len(open) == 0 {
			return err
		}
		select {
		case <-s.job.Done():
			_, err := s.job.Wait()
			return fmt.Errorf("the job ended: %w", err)
		default:
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("the windows %v did not close: %v", open, s.job.Report())
		}
	}
}

// compareCounts checks every emitted count, and returns the windows that have yet to be emitted.
func (s *scenario) compareCounts() (open []int64, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, window := range slices.Sorted(maps.Keys(s.want)) {
		for _, got := range s.got[window] {
			if got != s.want[window] {
				return nil, fmt.Errorf("%w: the window at %d has %d events, want %d", errWrongCount, window, got, s.want[window])
			}
		}
		if s.got[window] == nil && window < windowOf(s.clock) {
			open = append(open, window)
		}
	}
	return open, nil
}

func (s *scenario) deploy() {
	var ctx context.Context
	ctx, s.abort = context.WithCancel(s.ctx)
	runner := direct.Runner{
		Parallelism: s.parallelism,
		Restart:     restart.Default(),
		Checkpoints: direct.Checkpoints{Dir: s.stateDir, Every: 200 * time.Millisecond},
		Logger:      slog.New(slog.NewTextHandler(&s.log, nil)),
	}
	s.job = runner.Start(ctx, s.pipeline())
}

func (s *scenario) stop() error {
	defer s.abort()
	s.job.Stop()
	if _, err := s.job.Wait(); !errors.Is(err, runners.ErrStopped) {
		return fmt.Errorf("the stopped job ended with %v", err)
	}
	return nil
}

// kill ends the job without a final checkpoint.
func (s *scenario) kill() {
	s.abort()
	<-s.job.Done()
}

type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
