package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/runners"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

type (
	letters       = model.PCollection[model.KV[string, string]] // words by their first letter
	wordTransform = func(letters) model.PCollection[string]
)

func matchedWithin(d time.Duration) wordTransform {
	is := func(word string) transforms.Step[string] {
		return transforms.Step[string]{Name: word, Where: func(w string, _ transforms.Match[string]) bool { return w == word }}
	}
	pattern := transforms.Pattern[string]{Within: d, Steps: []transforms.Step[string]{is("a1"), is("a2")}}
	return func(c letters) model.PCollection[string] {
		return transforms.MatchPattern(c, pattern, func(_ string, m transforms.Match[string]) string { return m.Last("a1") + m.Last("a2") })
	}
}

func inSessions(gap time.Duration) wordTransform {
	return func(c letters) model.PCollection[string] {
		return transforms.Map(transforms.GroupIntoSessions(c, gap, nil), func(s model.KV[string, transforms.Session[string]]) string { return strings.Join(s.Value.Values, "") })
	}
}

func unmatchedLeftJoin(after time.Duration) wordTransform {
	return func(c letters) model.PCollection[string] {
		none := transforms.Filter(c, func(model.KV[string, string]) bool { return false })
		return transforms.LeftJoinWithin(c, none, transforms.Within{After: after}, func(_, a, _ string, _ bool) string { return a })
	}
}

func unmatchedRightJoin(before time.Duration) wordTransform {
	return func(c letters) model.PCollection[string] {
		none := transforms.Filter(c, func(model.KV[string, string]) bool { return false })
		return transforms.FullJoinWithin(none, c, transforms.Within{Before: before}, func(_, _, b string, _, _ bool) string { return b })
	}
}

func inBatches(most transforms.Batches) wordTransform {
	return func(c letters) model.PCollection[string] {
		return transforms.Map(transforms.GroupIntoBatches(c, most), func(b model.KV[string, []string]) string { return strings.Join(b.Value, "") })
	}
}

func expiringAfter(d time.Duration) wordTransform {
	return func(c letters) model.PCollection[string] {
		return transforms.Map(transforms.Changes(transforms.ExpiringTable(c, d)), func(r transforms.Change[model.KV[string, string]]) string {
			return r.Old.Value + ">" + r.New.Value
		})
	}
}

// countResultsPerMinute returns a pipeline version that applies the given transform to the words starting with "a" and counts its
// results per minute. The other words only advance the watermark.
func countResultsPerMinute(of wordTransform) version {
	return version{"", 1, func(folder string, words model.PCollection[string]) {
		as := transforms.Filter(words, func(w string) bool { return strings.HasPrefix(w, "a") })
		results := of(transforms.KeyBy(as, func(w string) string { return w[:1] }))
		counts := transforms.Count(transforms.Window(results, model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}))
		put(folder, transforms.Do(counts, func(_ context.Context, e model.Element[model.KV[string, int64]], out transforms.Output[string]) error {
			out.Emit(fmt.Sprintf("%s@%d", e.Value.Key, e.Window.Start/60_000_000))
			return nil
		}))
	}}
}

// Each input lists words with their event times in minutes. The first version stops after two words. The second version
// changes a parameter and resumes from the first version's state. Results are counted in one-minute windows, so a late
// result would be missing from the output.
func TestChangedParameterKeepsState(t *testing.T) {
	for _, c := range []struct {
		name         string
		before, then wordTransform
		in           string
		want         string
	}{
		{"a shorter Within of MatchPattern", matchedWithin(time.Hour), matchedWithin(10 * time.Minute), "0 a1, 1 x, 20 a1, 25 a2, 61 y, 62 z", "a1a2@25"},
		{"a shorter gap", inSessions(time.Hour), inSessions(10 * time.Minute), "0 a1, 1 x, 20 a2, 61 y, 62 z", "a1@59 a2@59"},
		{"a shorter gap, and a late value", inSessions(time.Hour), inSessions(10 * time.Minute), "0 a1, 1 x, 30 y, 5 a2, 61 z", "a1a2@30"},
		{"a shorter After", unmatchedLeftJoin(time.Hour), unmatchedLeftJoin(10 * time.Minute), "0 a1, 1 x, 20 a2, 55 a3, 61 y, 62 z", "a1@60 a2@60 a3@65"},
		{"a shorter After at the end of the input", unmatchedLeftJoin(time.Hour), unmatchedLeftJoin(10 * time.Minute), "0 a1, 1 x, 40 y", "a1@60"},
		{"a shorter Before", unmatchedRightJoin(time.Hour), unmatchedRightJoin(10 * time.Minute), "0 a1, 1 x, 20 a2, 61 y, 62 z", "a1@60 a2@60"},
		{"fewer Values", inBatches(transforms.Batches{Values: 9}), inBatches(transforms.Batches{Values: 1}), "0 a1, 1 a2, 2 a3, 3 x", "a1@2 a2@2 a3@2"},
		{"a newly added Bytes limit", inBatches(transforms.Batches{Values: 9}), inBatches(transforms.Batches{Bytes: 3}), "0 a1, 1 a2, 2 a3, 3 x", "a1@2 a2@2 a3@2"},
		{"fewer Bytes", inBatches(transforms.Batches{Bytes: 99}), inBatches(transforms.Batches{Bytes: 3}), "0 a1, 1 a2, 2 a3, 3 x", "a1@2 a2@2 a3@2"},
		{"a longer row TTL", expiringAfter(time.Hour), expiringAfter(2 * time.Hour), "0 a1, 1 x, 61 y, 70 a2, 200 z", ">a1@0 a1>a2@70 a2>@190"},
		{"a shorter row TTL", expiringAfter(time.Hour), expiringAfter(10 * time.Minute), "0 a1, 1 x, 30 y, 61 z", ">a1@0 a1>@60"},
	} {
		t.Run(c.name, func(t *testing.T) {
			folder := t.TempDir()
			var in strings.Builder
			for _, at := range strings.Split(c.in, ", ") {
				var minute int
				var word string
				if _, err := fmt.Sscan(at, &minute, &word); err != nil {
					t.Fatal(err)
				}
				fmt.Fprintf(&in, "%d %s\n", minute*60_000, word)
			}
			if err := os.WriteFile(filepath.Join(folder, "in"), []byte(in.String()), 0o600); err != nil {
				t.Fatal(err)
			}
			o := checkpointingOptions(folder)
			o.SourceBatch = 1
			if err := countResultsPerMinute(c.before).run(t, folder, o, 2); !errors.Is(err, runners.ErrStopped) {
				t.Fatal(err)
			}
			if err := countResultsPerMinute(c.then).run(t, folder, o, -1); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, line := range committed(t, folder) {
				got = append(got, line[strings.LastIndexByte(line, ' ')+1:])
			}
			if slices.Sort(got); strings.Join(got, " ") != c.want {
				t.Errorf("the results are %q, want %q", got, c.want)
			}
		})
	}
}
