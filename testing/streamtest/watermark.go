package streamtest

import (
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
)

// CapturedWatermark holds a collection's output watermark after each script step.
type CapturedWatermark struct {
	collection model.Input

	mu             sync.Mutex
	advancesByTask [][]watermarkAdvance // by task
	job            *jobResult
}

// A watermarkAdvance records a new watermark and the step that caused it.
type watermarkAdvance struct {
	step      int
	watermark model.Timestamp
}

// CaptureWatermark records the output watermark of c when the pipeline is executed by [Run]. This is the input
// watermark that an aggregation of c would receive.
func CaptureWatermark[T any](c model.PCollection[T]) *CapturedWatermark {
	k := &CapturedWatermark{collection: c}
	c.Pipeline().Add(model.Definition{
		Kind:    "CaptureWatermark",
		Class:   model.Exchange,
		Spec:    &watermarkSpec{engine.NewReshuffleSpec[T](), k},
		Inputs:  []model.Input{c},
		Outputs: []reflect.Type{reflect.TypeFor[T]()},
	})
	return k
}

// WantWatermarks asserts that the collection's watermark is want[i] after step i+1 of the script. Trailing steps may
// be omitted, because End always advances the watermark to the end of time.
func (k *CapturedWatermark) WantWatermarks(t testing.TB, want ...model.Timestamp) {
	t.Helper()
	if !k.requireSteps(t, len(want)) {
		return
	}
	wanted := map[int]model.Timestamp{}
	for i, at := range want {
		wanted[i+1] = at
	}
	k.wantAtSteps(t, wanted)
}

// WantWatermark asserts that the collection's watermark equals want after step n of the script, counted from 1.
func (k *CapturedWatermark) WantWatermark(t testing.TB, n int, want model.Timestamp) {
	t.Helper()
	if k.requireSteps(t, n) {
		k.wantAtSteps(t, map[int]model.Timestamp{n: want})
	}
}

// WantWatermarkAfter asserts that the collection's watermark equals want after the step that was given this name by
// [Stream.Named].
func (k *CapturedWatermark) WantWatermarkAfter(t testing.TB, step string, want model.Timestamp) {
	t.Helper()
	if !k.requireSteps(t, 0) {
		return
	}
	n, err := k.job.playback.stepNumber(step)
	if err != nil {
		t.Fatal(err)
	}
	k.wantAtSteps(t, map[int]model.Timestamp{n: want})
}

// requireSteps fails the test if the pipeline has not run, or has fewer than n steps.
func (k *CapturedWatermark) requireSteps(t testing.TB, n int) bool {
	t.Helper()
	if k.job == nil {
		t.Fatal("no watermark was captured yet; call streamtest.Run after CaptureWatermark and before the assertions")
	}
	if steps := len(k.job.describeSteps()); n < 0 || n > steps {
		t.Fatalf("the test expects a watermark after step %d, but the script has only %s", n, plural.Format(steps, "step"))
	}
	return k.job != nil
}

// wantAtSteps compares the watermark with the expected times, which are keyed by step number.
func (k *CapturedWatermark) wantAtSteps(t testing.TB, want map[int]model.Timestamp) {
	t.Helper()
	k.mu.Lock()
	defer k.mu.Unlock()
	for n, at := range want {
		if k.watermarkAfterStep(n) != at {
			t.Error(k.explainMismatch(want))
			return
		}
	}
}

// explainMismatch returns a failure message with the actual and expected watermark after each step.
func (k *CapturedWatermark) explainMismatch(want map[int]model.Timestamp) string {
	var b strings.Builder
	fmt.Fprintf(&b, "unexpected output watermark of %s\n\nafter each step:\n", k.collection.Collection().Producer.Name)
	lines, printed := k.job.describeSteps(), 0
	for i, line := range lines {
		got := k.watermarkAfterStep(i + 1)
		at, wanted := want[i+1]
		if len(lines) > maxTimelineEntries && (!wanted || at == got) {
			continue
		}
		if printed++; printed > maxTimelineEntries {
			b.WriteString("  ... later steps omitted\n")
			break
		}
		fmt.Fprintf(&b, "  %s\n", line)
		if wanted && at != got {
			fmt.Fprintf(&b, "  -   %s wanted\n  +   %s\n", formatTime(at), formatTime(got))
		} else {
			fmt.Fprintf(&b, "      %s\n", formatTime(got))
		}
	}
	return b.String()
}

// watermarkAfterStep returns the lowest of the tasks' watermarks after step n.
func (k *CapturedWatermark) watermarkAfterStep(n int) model.Timestamp {
	lowest := model.MaxTimestamp
	for _, advances := range k.advancesByTask {
		at := model.MinTimestamp
		for _, m := range advances {
			if m.step <= n {
				at = max(at, m.watermark)
			}
		}
		lowest = min(lowest, at)
	}
	return lowest
}

// A watermarkSpec is the spec of a CaptureWatermark node. [Run] uses it to find the CapturedWatermark.
type watermarkSpec struct {
	*engine.ReshuffleSpec
	captured *CapturedWatermark
}

func (s *watermarkSpec) beginStep(o *jobResult) {
	k := s.captured
	k.mu.Lock()
	defer k.mu.Unlock()
	k.advancesByTask, k.job = nil, o
}

// Receiver returns the operator that records a task's watermark advances. It implements engine.ExchangeSpec.
func (s *watermarkSpec) Receiver(op *engine.Op, outs [][]any) engine.Receiver {
	index, numTasks := op.TaskIndexAndCount()
	k := s.captured
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.advancesByTask == nil {
		k.advancesByTask = make([][]watermarkAdvance, numTasks)
	}
	return &watermarkReceiver{s.ReshuffleSpec.Receiver(op, outs), k, index, model.MinTimestamp}
}

type watermarkReceiver struct {
	engine.Receiver
	captured  *CapturedWatermark
	task      int
	watermark model.Timestamp
}

// NextWatermark requests a call to Advance for every watermark advance.
func (r *watermarkReceiver) NextWatermark() model.Timestamp { return r.watermark.Add(time.Microsecond) }

func (r *watermarkReceiver) Advance(port int, watermark model.Timestamp) {
	k := r.captured
	k.mu.Lock()
	step := 0
	if k.job != nil && k.job.playback != nil {
		step = k.job.playback.currentStep()
	}
	k.advancesByTask[r.task] = append(k.advancesByTask[r.task], watermarkAdvance{step, watermark})
	k.mu.Unlock()
	r.watermark = watermark
	r.Receiver.Advance(port, watermark)
}
