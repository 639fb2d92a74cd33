package scenarios

import (
	"reflect"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/triggers"
)

func TestTriggersAreReadAsTheyPrint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := drawTrigger(t, 3)
		got, err := parseTrigger(want.String())
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(want, got) {
			t.Fatalf("%v is parsed as %v", want, got)
		}
	})
}

func TestInvalidTriggersAreRejected(t *testing.T) {
	for _, s := range []string{"", "often", "count", "count()", "count(x)", "all(count(1)", "default(1)", "repeatedly()", "or-finally(never)", "watermark(soon always)", "processing-time()", "processing-time(1m, at 5)"} {
		if got, err := parseTrigger(s); err == nil {
			t.Errorf("%q is parsed as %v, want an error", s, got)
		}
	}
}

func drawTrigger(t *rapid.T, depth int) model.Trigger {
	kinds := 11
	if depth == 0 {
		kinds = 5
	}
	n := int64(rapid.IntRange(1, 9).Draw(t, "n"))
	parts := func() (list []model.Trigger) {
		for range n%3 + 1 {
			list = append(list, drawTrigger(t, depth-1))
		}
		return list
	}
	switch rapid.IntRange(0, kinds).Draw(t, "kind") {
	case 0:
		return triggers.Default{}
	case 1:
		return triggers.Never{}
	case 2:
		return triggers.Always{}
	case 3:
		return triggers.AfterCount{N: n}
	case 4:
		return triggers.AfterSynchronizedProcessingTime{}
	case 5:
		align := rapid.SampledFrom([]time.Duration{0, time.Microsecond, time.Minute, 90 * time.Minute}).Draw(t, "align")
		return triggers.AfterProcessingTime{Delay: time.Duration(n) * time.Second, Align: align}
	case 6:
		return triggers.Repeatedly{Trigger: drawTrigger(t, depth-1)}
	case 7:
		return triggers.AfterAll(parts())
	case 8:
		return triggers.AfterAny(parts())
	case 9:
		return triggers.AfterEach(parts())
	case 10:
		return triggers.OrFinally{Main: drawTrigger(t, depth-1), Until: drawTrigger(t, depth-1)}
	}
	var w triggers.AfterWatermark
	if n%2 == 0 {
		w.Early = drawTrigger(t, depth-1)
	}
	if n%3 == 0 {
		w.Late = drawTrigger(t, depth-1)
	}
	return w
}
