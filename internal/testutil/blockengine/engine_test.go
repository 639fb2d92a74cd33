package blockengine_test

import (
	"maps"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/blockengine"
	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// Each window has enough keys that its state is removed with a range deletion.
func TestWindowsWithManyKeys(t *testing.T) {
	const keys, minutes = 300, 5
	var numbers []int
	want := map[model.KV[int, int]]int{} // by minute and key
	for i := range 10 * keys * minutes {
		numbers = append(numbers, i)
		want[model.KVOf(i%minutes, i%keys)] += i
	}
	for seed := range thorough.Size[uint64](1, 5) {
		var p model.Pipeline
		timed := transforms.WithTimestamps(transforms.Create(&p, numbers...), func(i int) model.Timestamp {
			return model.TimestampOf(time.Unix(int64(i%minutes)*60, 0))
		})
		byKey := transforms.Map(timed, func(i int) model.KV[int, int] { return model.KVOf(i%keys, i) })
		sums := transforms.CombinePerKey(transforms.Window(byKey, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}), transforms.Sum)
		got := map[model.KV[int, int]]int{}
		transforms.ForEach(transforms.MapElement(sums, func(e model.Element[model.KV[int, int]]) model.KV[model.KV[int, int], int] {
			return model.KVOf(model.KVOf(e.Window.Start.Time().Minute(), e.Value.Key), e.Value.Value)
		}), func(kv model.KV[model.KV[int, int], int]) { got[kv.Key] += kv.Value })
		if _, err := (blockengine.Engine{Seed: seed}).Run(t.Context(), &p); err != nil {
			t.Fatal(err)
		}
		if !maps.Equal(got, want) {
			t.Errorf("seed %d: the %d sums differ from the directly computed ones", seed, len(got))
		}
	}
}
