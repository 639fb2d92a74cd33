package distributed

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testutil/thorough"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// Bundles fail, key groups move, and the end of the input fires timers in several bundles.
func TestSilencesAtTheEndDoNotDependOnBundles(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "it simulates many bundles")
	s := story{build: func(p *model.Pipeline, luck *rand.Rand) model.PCollection[string] {
		beats := numbers(p, newRandomFeed(luck, randomKVGenerator(luck)))
		alerts := transforms.DetectSilence(transforms.Reshuffle(beats), 3*time.Second)
		ones := transforms.Map(alerts, func(s model.KV[string, transforms.Silence]) model.KV[string, int] { return model.KVOf(s.Key, 1) })
		return formatWithMetadata(transforms.CombinePerKey(byMinute(ones, model.WindowingStrategy{}), transforms.Counting))
	}}
	for seed := range uint64(20) {
		s.check(t, seed)
	}
}
