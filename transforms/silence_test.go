package transforms_test

import (
	"context"
	"fmt"
	"log"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners/direct"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

func ExampleDetectSilence() {
	var p model.Pipeline
	heartbeats := streamtest.NewStream[model.KV[string, int]](&p).
		Add(streamtest.At(0), model.KVOf("pump", 1)).
		Add(streamtest.At(2*time.Minute), model.KVOf("pump", 2)).
		Add(streamtest.At(20*time.Minute), model.KVOf("pump", 3)).
		End()
	transforms.ForEach(transforms.DetectSilence(heartbeats, 5*time.Minute), func(s model.KV[string, transforms.Silence]) {
		if length := s.Value.Until.Sub(s.Value.Since); s.Value.Resumed {
			fmt.Println(s.Key, "resumed after", length)
		} else {
			fmt.Println(s.Key, "has been silent for", length)
		}
	})
	if _, err := (direct.Runner{}).Run(context.Background(), &p); err != nil {
		log.Fatal(err)
	}
	// Output:
	// pump has been silent for 5m0s
	// pump resumed after 18m0s
}

func silenceOf(key string, since, until model.Timestamp, resumed bool) model.KV[string, transforms.Silence] {
	return model.KVOf(key, transforms.Silence{Since: since, Until: until, Resumed: resumed})
}

func TestDetectSilenceWithLateElements(t *testing.T) {
	var p model.Pipeline
	beat := model.KVOf("a", 0)
	beats := streamtest.NewStream[model.KV[string, int]](&p).
		Add(0, beat).
		Watermark(8).Add(5, beat).   // postpones the alert
		Add(3, beat).                // has no effect
		Watermark(40).Add(29, beat). // is dropped
		Add(30, beat).               // ends the silence
		Watermark(41).
		End()
	alerts := streamtest.Collect(t, transforms.DetectSilence(beats, 10*time.Microsecond))
	alerts.Want(t, silenceOf("a", 5, 15, false), silenceOf("a", 5, 30, true), silenceOf("a", 30, 40, false))
	alerts.WantDropped(t, 1)
}

func TestDetectSilenceFindsTheGapsBetweenSortedTimestamps(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		limit := model.Timestamp(rapid.IntRange(1, 8).Draw(r, "limit"))
		var p model.Pipeline
		beats := streamtest.NewStream[model.KV[string, int]](&p)
		watermark, times := model.Timestamp(-20), map[string][]model.Timestamp{}
		beats.Watermark(watermark)
		for range rapid.IntRange(0, 40).Draw(r, "steps") {
			ahead := watermark + model.Timestamp(rapid.IntRange(0, 20).Draw(r, "ahead"))
			if key := rapid.SampledFrom([]string{"a", "a", "a", "b", ""}).Draw(r, "key"); key != "" {
				beats.Add(ahead, model.KVOf(key, 0))
				times[key] = append(times[key], ahead)
			} else if ahead > watermark {
				watermark = ahead
				beats.Watermark(watermark)
			}
		}
		var want []model.KV[string, transforms.Silence]
		for key, all := range times {
			slices.Sort(all)
			for i, since := range all {
				if i+1 < len(all) && all[i+1]-since > limit {
					want = append(want, silenceOf(key, since, since+limit, false), silenceOf(key, since, all[i+1], true))
				} else if i+1 == len(all) && watermark-since > limit {
					want = append(want, silenceOf(key, since, since+limit, false))
				}
			}
		}
		streamtest.Collect(t, transforms.DetectSilence(beats.End(), time.Duration(limit)*time.Microsecond)).Want(t, want...)
	})
}
