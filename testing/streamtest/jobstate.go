package streamtest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/state"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/savepoint"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
	"github.com/millrace/millrace/transforms"
)

// A State is the state cells and timers of a keyed function in a [Job]. [ValueCell], [ListCell] and [MapCell] read its cells.
//
// Each read or assertion takes a checkpoint, as [Job.Checkpoint] does: the sinks commit, and a later crash loses nothing that
// preceded the read. If the job is down, the read shows the latest checkpoint, which the next process will restore.
type State[K comparable] struct{ keyed keyedState }

// StateOf returns the state of the DoKeyed, ParDoKeyed or CoParDoKeyed with the given [model.Name]. K is the type of its keys.
//
// List the cells that the test reads, and the cells and timers that it presets. They are matched with the program's by name.
// A cell belongs to one function, so the test declares its own, with the same kind and expiry.
func StateOf[K comparable](j *Job, name string, cells ...state.Cell) *State[K] {
	return &State[K]{keyedState{job: j, name: name, cells: cells, keyType: reflect.TypeFor[K](), addReader: addStateReader[K]}}
}

// InWindow returns the state of one window. Otherwise, a key has the contents and timers of all its windows.
func (s *State[K]) InWindow(w model.Window) *State[K] {
	narrowed := *s
	narrowed.keyed.window = &w
	return &narrowed
}

// WantKeys asserts that exactly these keys have state or timers, in any order. A failure does not stop the test.
func (s *State[K]) WantKeys(t testing.TB, keys ...K) {
	t.Helper()
	s.keyed.job.wantValues(t, fmt.Sprintf("%v does not have the expected keys", s.keyed), s.keyed.keyType, nil, keys, s.keyed.keys())
}

// Keys returns the keys that have state or timers, in no particular order.
func (s *State[K]) Keys() []K {
	s.keyed.job.t.Helper()
	return toTypedSlice(s.keyed.keyType, s.keyed.keys()).([]K)
}

// A Timer is a pending timer of a [State], in event time or processing time.
type Timer struct {
	// Tag identifies a timer within a timer family.
	Name, Tag string
	At        time.Time
}

// String returns the timer's name, tag and time.
func (t Timer) String() string {
	if t.Tag != "" {
		return fmt.Sprintf("%q (tag %q) at %v", t.Name, t.Tag, model.TimestampOf(t.At))
	}
	return fmt.Sprintf("%q at %v", t.Name, model.TimestampOf(t.At))
}

// WantTimers asserts that a key has exactly these timers, in any order. A failure does not stop the test.
func (s *State[K]) WantTimers(t testing.TB, key K, timers ...Timer) {
	t.Helper()
	s.keyed.wantTimers(t, key, timers)
}

// Timers returns the timers of a key, the earliest first.
func (s *State[K]) Timers(key K) []Timer {
	s.keyed.job.t.Helper()
	return s.keyed.timers(key)
}

// A keyedState is the part of a State that does not depend on the type of its keys.
type keyedState struct {
	job     *Job
	name    string
	cells   []state.Cell
	keyType reflect.Type
	// window is nil for all windows.
	window    *model.Window
	addReader func(*model.Pipeline, *savepoint.Savepoint, string, []state.Cell, func(savedKey))
}

// A savedKey is a [savepoint.Keyed] of any type.
type savedKey struct {
	scope  state.Scope
	key    any
	window model.Window
	timers []savepoint.Timer
}

func addStateReader[K comparable](p *model.Pipeline, from *savepoint.Savepoint, transform string, cells []state.Cell, visit func(savedKey)) {
	savepoint.ReadKeyed(p, from, transform, cells, func(k *savepoint.Keyed[K], _ transforms.Output[struct{}]) error {
		visit(savedKey{k.Scope, k.Key, k.Window, k.Timers})
		return nil
	})
}

func (s keyedState) String() string {
	if s.window != nil {
		return fmt.Sprintf("%q in the window %v", s.name, *s.window)
	}
	return fmt.Sprintf("%q", s.name)
}

// read visits each key and window.
func (s keyedState) read(visit func(savedKey)) {
	s.job.t.Helper()
	err := runOnSavepoint(s.job.exportCheckpoint(), func(p *model.Pipeline, from *savepoint.Savepoint) {
		s.addReader(p, from, s.name, s.cells, func(k savedKey) {
			if s.window == nil || *s.window == k.window {
				visit(k)
			}
		})
	})
	if err != nil {
		s.job.t.Fatalf("reading the state of %v: %v", s, err)
	}
}

func (s keyedState) keys() (keys []any) {
	s.job.t.Helper()
	isListed := map[any]bool{}
	s.read(func(k savedKey) {
		if !isListed[k.key] {
			isListed[k.key] = true
			keys = append(keys, k.key)
		}
	})
	return keys
}

func (s keyedState) timers(key any) (timers []Timer) {
	s.job.t.Helper()
	s.read(func(k savedKey) {
		if k.key != key {
			return
		}
		for _, t := range k.timers {
			timers = append(timers, Timer{t.Name, t.Tag, t.At.Time()})
		}
	})
	slices.SortStableFunc(timers, func(a, b Timer) int { return a.At.Compare(b.At) })
	return timers
}

func (s keyedState) wantTimers(t testing.TB, key any, want []Timer) {
	t.Helper()
	title := fmt.Sprintf("the key %s of %v does not have the expected timers", formatValue(key), s)
	s.job.wantValues(t, title, reflect.TypeFor[Timer](), nil, want, toAnySlice(s.timers(key)))
}

// exportCheckpoint takes a checkpoint if the job is running, and returns a state directory with a copy of the latest one.
func (j *Job) exportCheckpoint() (dir string) {
	j.t.Helper()
	j.startOnce()
	if j.running.IsRunning() {
		j.do(scriptedjob.Step{Kind: scriptedjob.Checkpoint})
	}

	dir = j.t.TempDir()
	if err := j.running.ExportCheckpoint(dir); err != nil {
		j.t.Fatalf("the job is down, and its latest checkpoint cannot be read; call Restart first\n%v", err)
	}
	return dir
}

// runOnSavepoint runs a pipeline that uses the checkpoint in dir. It has one task, so its functions need no locks.
func runOnSavepoint(dir string, build func(*model.Pipeline, *savepoint.Savepoint)) error {
	from, err := savepoint.Open(dir)
	if err != nil {
		return err
	}
	var p model.Pipeline
	build(&p, from)
	_, err = direct.Runner{Parallelism: 1, Logger: slog.New(slog.DiscardHandler)}.Run(context.Background(), &p)
	return errors.Join(err, from.Close())
}

// wantValues asserts that got has the values of the slice want, in any order.
func (j *Job) wantValues(t testing.TB, title string, valueType reflect.Type, opts []gocmp.Option, want any, got []any) {
	t.Helper()
	values := newRecording(nil, valueType, opts)
	missing, extra, matched := values.matchValues(toAnySlice(want), got)
	if len(missing)+len(extra) == 0 {
		return
	}

	var b strings.Builder
	b.WriteString(title + "\n")
	values.writeValueDiff(&b, "wanted", "found", missing, extra, matched)
	t.Error(b.String() + "\n" + j.running.Status())
}
