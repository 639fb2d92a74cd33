package transforms_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// The input visits each window three times. There are more windows than the pre-aggregation can cache, and in the larger
// case more than it can buffer.
func TestSumsOfManyInterleavedWindows(t *testing.T) {
	for _, windows := range []int{600, 1500} {
		var p model.Pipeline
		var input []model.KV[string, int64]
		var want []model.KV[string, int64]
		for i := range 3 * windows {
			w := i % windows
			input = append(input, model.KVOf(fmt.Sprint("shop-", w), int64(w)))
			if i < windows {
				want = append(want, model.KVOf(fmt.Sprint("shop-", w), int64(3*w)))
			}
		}
		timed := transforms.WithTimestamps(transforms.Create(&p, input...), func(kv model.KV[string, int64]) model.Timestamp {
			return model.Timestamp(kv.Value) * second
		})
		seconds := transforms.Window(timed, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Second}})
		streamtest.Collect(t, transforms.CombinePerKey(seconds, transforms.Sum)).Want(t, want...)
	}
}
