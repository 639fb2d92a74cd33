//lint:file-ignore SA1019 This file shows that deprecated names still work.

package streamtest_test

import (
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func TestDeprecatedFunctionsStillRunAndCheck(t *testing.T) {
	var p model.Pipeline
	var late model.LateData[string]
	words := streamtest.NewStream[string](&p).
		Add(10*second, "a").Watermark(60*second).
		Add(20*second, "a").Watermark(120*second).
		Add(30*second, "a").End()
	counts := transforms.Count(transforms.Window(words, minutes(time.Minute, model.Accumulating)), late.To())
	w, one, two := between(0, 60), of("a", 1), of("a", 2)

	streamtest.Want(t, counts, one, two)
	streamtest.WantInWindow(t, counts, w, one, two)
	streamtest.WantEarly(t, counts, w)
	streamtest.WantOnTime(t, counts, w, one)
	streamtest.WantLate(t, counts, w, two)
	streamtest.WantFinal(t, counts, w, two)
	streamtest.WantPanes(t, counts, streamtest.OnTime(w, one), streamtest.Late(w, two))
	streamtest.WantPanesOfKey(t, counts, "a", streamtest.OnTime(w, one), streamtest.Late(w, two))
	streamtest.WantSame(t, counts, counts)
	streamtest.WantDropped(t, late.Collection(), streamtest.Expired(w, "a"))
	streamtest.WantWatermarks(t, words, model.MinTimestamp, 60*second)
	if failureMessage(t, func(t testing.TB) { streamtest.WantEmpty(t, counts) }) == "" {
		t.Error("WantEmpty accepts two counts")
	}
}
