package streamtest_test

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/types/known/apipb"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
)

// The comparison ignores a protobuf message's internal state.
func TestMessagesAreComparedByTheirFields(t *testing.T) {
	var p model.Pipeline
	mixins := streamtest.NewStream[*apipb.Mixin](&p).Add(0, &apipb.Mixin{Name: "a"}).End()
	streamtest.Collect(t, mixins).Want(t, &apipb.Mixin{Name: "a"})
}

func TestExactlyTellsEmptyFromNil(t *testing.T) {
	var p model.Pipeline
	lists := streamtest.NewStream[[]float64](&p).Add(0, nil, []float64{math.NaN()}).End()
	same, exact := streamtest.Capture(lists), streamtest.Capture(lists, streamtest.Exactly, cmpopts.EquateNaNs())
	streamtest.Run(t, &p)
	same.Want(t, []float64{}, []float64{math.NaN()})
	exact.Want(t, nil, []float64{math.NaN()})
	if failureMessage(t, func(t testing.TB) { exact.Want(t, []float64{}, []float64{math.NaN()}) }) == "" {
		t.Error("an empty slice compared equal to nil")
	}
}
