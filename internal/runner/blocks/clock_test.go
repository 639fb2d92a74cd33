package blocks_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/triggers"
	"github.com/millrace/millrace/windowing"
)

// A worker whose clock is a year ahead processes an element. A worker with a correct clock then takes over. For both
// workers, the pane must be due in one minute.
func TestPanesFireOnTimeAfterAWorkerWithAFastClock(t *testing.T) {
	var p model.Pipeline
	transforms.CombineGlobally(transforms.Window(transforms.Create(&p, 1), model.WindowingStrategy{
		Windows: windowing.Global{}, Panes: model.Discarding,
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Minute}},
	}), transforms.Sum)
	j, err := blocks.NewJob(&p, 2)
	if err != nil {
		t.Fatal(err)
	}
	element := read(t, j)[0]
	right := model.TimestampOf(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
	bundle := func(log []byte, now model.Timestamp, data ...[]byte) blocks.BundleResult {
		t.Helper()
		task, err := j.Open(t.Context(), element.Stage, element.Group, log)
		if err != nil {
			t.Fatal(err)
		}
		defer task.Close()
		if err := task.AdvanceProcessingTime(now); err != nil {
			t.Fatal(err)
		}
		for _, d := range data {
			if err := task.ProcessBlock(d); err != nil {
				t.Fatal(err)
			}
		}
		r, err := task.FinishBundle()
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	ahead := bundle(nil, right.Add(365*24*time.Hour), element.Data)
	after := bundle(ahead.Log, right)
	again := bundle(append(ahead.Log, after.Log...), right.Add(time.Second))
	for _, r := range []blocks.BundleResult{after, again} {
		if want := right.Add(time.Minute); r.NextNow != want {
			t.Errorf("the pane is due at %v, want %v", r.NextNow, want)
		}
	}
}

// A worker may start without a processing time, because a test script sets the time later, together with its elements.
func TestWorkerWithoutProcessingTimeChangesNoTimers(t *testing.T) {
	var p model.Pipeline
	transforms.CombineGlobally(transforms.Window(transforms.Create(&p, 1), model.WindowingStrategy{
		Windows: windowing.Global{}, Panes: model.Discarding,
		Trigger: triggers.Repeatedly{Trigger: triggers.AfterProcessingTime{Delay: time.Minute}},
	}), transforms.Sum)
	j, err := blocks.NewJob(&p, 2)
	if err != nil {
		t.Fatal(err)
	}
	element := read(t, j)[0]
	now := model.TimestampOf(time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC))
	var log []byte
	for _, told := range []model.Timestamp{now, model.MinTimestamp} {
		task, err := j.Open(t.Context(), element.Stage, element.Group, log)
		if err != nil {
			t.Fatal(err)
		}
		defer task.Close()
		if err := task.AdvanceProcessingTime(told); err != nil {
			t.Fatal(err)
		}
		if log == nil {
			if err := task.ProcessBlock(element.Data); err != nil {
				t.Fatal(err)
			}
		}
		r, err := task.FinishBundle()
		if err != nil {
			t.Fatal(err)
		}
		if want := now.Add(time.Minute); r.NextNow != want {
			t.Errorf("the pane is due at %v, want %v", r.NextNow, want)
		}
		log = append(log, r.Log...)
	}
}
