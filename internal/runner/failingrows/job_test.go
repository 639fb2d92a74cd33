package failingrows

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
)

var query = &model.Node{Name: "query"}

func newQueryTracker() *Tracker {
	return NewJobTracker(Policy{Grace: MinGrace, MaxPostponement: time.Minute})
}

func failuresOf(rows string) (failures []engine.RowFailure) {
	for row := range strings.FieldsSeq(rows) {
		failures = append(failures, engine.RowFailure{Node: query, Err: &model.UserError{Err: errors.New(row)}, Count: 1})
	}
	return failures
}

func TestCheckpointsWaitUntilARowIsOverdue(t *testing.T) {
	tracker := newQueryTracker()
	for _, step := range []struct {
		second    int64
		rows      string
		hasLoaded bool
		want      string
	}{
		{0, "b", false, "postponed"},
		{30, "b", true, "postponed"},
		{39, "a b", true, "postponed"},
		{40, "a b", true, "b; no checkpoint lacks this row"},
		{41, "", true, ""},
		{50, "b", true, "postponed"},
		{109, "c", true, "postponed"},
		{110, "d", true, "raise -checkpoint-timeout"},
	} {
		tracker.Observe(failuresOf(step.rows))
		hasLoaded := func(*model.Node) bool { return step.hasLoaded }
		err := tracker.CheckCheckpoint(time.Unix(step.second, 0), false, hasLoaded, slog.New(slog.DiscardHandler))
		if (err == nil) != (step.want == "") || err != nil && !strings.Contains(err.Error(), step.want) {
			t.Errorf("at second %d: got %v, want %q", step.second, err, step.want)
		}
	}
}

func TestOneLastingRowIsLoggedAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := []string{"brief", "first", "first second", "first second", "second", "second"}
		done := make(chan struct{})
		next := func() []engine.RowFailure {
			rows := checks[0]
			checks = checks[1:]
			if len(checks) == 0 {
				close(done)
			}
			return failuresOf(rows)
		}

		var log strings.Builder
		newQueryTracker().Warn(next, slog.New(slog.NewTextHandler(&log, nil)), done)
		for row, want := range map[string]int{"brief": 0, "first": 1, "second": 1} {
			if strings.Count(log.String(), row) != want {
				t.Errorf("want %d warnings about %s in:\n%s", want, row, &log)
			}
		}
	})
}
