package distributed

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/transforms"
)

// A rejectingLedger rejects the row "1: 1" a number of times, and would then accept it.
type rejectingLedger struct {
	ledger
	rejections atomic.Int64
	conflicts  bool
}

func (l *rejectingLedger) Commit(ctx context.Context, prepared []sink.Committable) error {
	const text = "1: 1"
	q := rejection.QuarantineOf(ctx)
	var accepted []sink.Committable
	for _, c := range prepared {
		lines := strings.Split(string(c.Data), "\n")
		id := lines[0]
		if slices.Contains(lines, text) && !q.Holds(id) && l.rejections.Add(-1) >= 0 {
			if err := q.Add(rejection.Row{ID: id, Text: text, Reason: errors.New("constraint c"), Conflicts: l.conflicts}); err != nil {
				return err
			}
			return errors.New("the connection was lost before the other rows were committed")
		}
		lines = slices.DeleteFunc(lines, func(line string) bool { return line == text && q.Holds(id) })
		if len(lines) > 1 {
			accepted = append(accepted, sink.Committable{Data: []byte(strings.Join(lines, "\n"))})
		}
	}
	return l.ledger.Commit(ctx, accepted)
}

func (l *rejectingLedger) pipeline(endless bool) *model.Pipeline {
	var p model.Pipeline
	transforms.Write(transforms.Map(numbers(&p, rowFeed(0, 4, 0, endless)), model.KV[string, int].String), l)
	return &p
}

func TestAnInvalidRowIsQuarantinedOnce(t *testing.T) {
	var l rejectingLedger
	l.rejections.Store(math.MaxInt64)
	saved, err := story{steady: true}.byLuck(t, l.pipeline(true), restoreSeed, nil)
	wantError(t, err, "-quarantine-after 1 and -quarantine-dir")

	// The workers are replaced between the record and the commit.
	l.rejections.Store(1)
	job := story{steady: true, restarts: 1, savepoint: saved, quarantineDir: t.TempDir() + "/new"}
	for _, until := range []func() bool{func() bool { return l.rejections.Load() == 0 }, untilLines(&l.ledger, 3)} {
		job.savepoint, err = job.byLuck(t, l.pipeline(true), restoreSeed, until)
		if err != nil {
			t.Fatal(err)
		}
	}
	_, records := readDirectory(t, job.quarantineDir)
	if slices.Contains(l.lines(), "1: 1") || len(records) != 1 || !strings.Contains(records[0], `"text":"1: 1"`) {
		t.Errorf("got the rows %q and the records %q", l.lines(), records)
	}
}

func TestAConflictingRowIsNeverQuarantined(t *testing.T) {
	job := story{steady: true, restarts: 10, quarantineDir: t.TempDir()}
	l := &rejectingLedger{conflicts: true}
	l.rejections.Store(5)
	if _, err := job.byLuck(t, l.pipeline(true), restoreSeed, untilLines(&l.ledger, 4)); err != nil {
		t.Fatal(err)
	}

	l.rejections.Store(math.MaxInt64)
	_, err := job.byLuck(t, l.pipeline(false), restoreSeed, nil)
	wantError(t, err, "constraint c; the row conflicts with other rows")
	if _, records := readDirectory(t, job.quarantineDir); records != nil {
		t.Errorf("got the records %q", records)
	}
}
