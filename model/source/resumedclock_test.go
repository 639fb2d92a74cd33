package source_test

import (
	"context"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// readAtTime sets a reader's processing time and reads once. It returns the number of elements read and the delay until the
// next one is due.
func readAtTime[T any](t *testing.T, r source.Reader[T], now model.Timestamp) (n int, next time.Duration) {
	t.Helper()
	r.(source.Clocked).AdvanceProcessingTime(now)
	status, err := r.Read(context.Background(), 100, func(*T, model.Timestamp) { n++ })
	if err != nil {
		t.Fatal(err)
	}
	return n, status.ResumeAfter
}

// wantOnTime reads one element per minute with a clock that is a year ahead, then resumes from the reader's position
// with the correct clock. It checks that the next element is due in a minute rather than a year.
func wantOnTime[T any](t *testing.T, s source.Source[T]) {
	t.Helper()
	ctx := context.Background()
	splits, err := s.Splits(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	open := func(at source.Split) source.Reader[T] {
		r, err := s.Open(ctx, at)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	const minute = model.Timestamp(60_000_000)
	right := model.TimestampOf(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	wrong := right.Add(365 * 24 * time.Hour)
	before := open(splits[0])
	readAtTime(t, before, wrong)
	if n, _ := readAtTime(t, before, wrong+2*minute); n != 2 {
		t.Fatalf("%d elements in two minutes", n)
	}
	after := open(before.Position())
	if n, next := readAtTime(t, after, right); n != 0 || next != time.Minute {
		t.Errorf("with the correct clock, %d elements arrive at once, and the next one after %v; want one after a minute", n, next)
	}
	if n, next := readAtTime(t, after, right+3*minute); n != 3 || next != time.Minute {
		t.Errorf("in three minutes, %d elements arrive, and the next one after %v", n, next)
	}
}

func TestClockSourcesResumeAfterClockWasAhead(t *testing.T) {
	t.Run("Periodic", func(t *testing.T) { wantOnTime(t, source.Periodic{Interval: time.Minute}) })
	t.Run("Sequence", func(t *testing.T) {
		wantOnTime(t, source.Sequence{Unbounded: true, Count: 1, Per: time.Minute})
	})
}

// A start time in the future does not imply that the clock was ahead.
func TestClockSourcesWaitForTheirStart(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	start := now.Add(time.Hour)
	t.Run("Periodic", func(t *testing.T) { wantWaiting(t, source.Periodic{Interval: time.Minute, Start: start}, now) })
	t.Run("Sequence", func(t *testing.T) {
		wantWaiting(t, source.Sequence{Unbounded: true, Count: 1, Per: time.Minute, Start: start}, now)
	})
}

func wantWaiting[T any](t *testing.T, s source.Source[T], now time.Time) {
	t.Helper()
	splits, err := s.Splits(context.Background(), 1)
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.Open(context.Background(), splits[0])
	if err != nil {
		t.Fatal(err)
	}
	if n, next := readAtTime(t, r, model.TimestampOf(now)); n != 0 || next != time.Hour {
		t.Errorf("an hour before its start, it has %d elements, and the next one after %v", n, next)
	}
}
