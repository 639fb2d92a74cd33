package sinktest

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model/sink"
)

// A flawedBatchSink sink is a faulty sink whose writers implement AllWriter.
type flawedBatchSink struct{ flawedSink }

func (s flawedBatchSink) Open(ctx context.Context, shard sink.Shard) (sink.Writer[string], error) {
	w, err := s.flawedSink.Open(ctx, shard)
	return flawedBatchWriter{w.(*flawedWriter)}, err
}

type flawedBatchWriter struct{ *flawedWriter }

func (w flawedBatchWriter) WriteAll(_ context.Context, vs []string, _ *sink.Metas) error {
	switch {
	case w.has("WriteAll retains the slice") && w.open == nil:
		w.open = vs
		return nil
	case w.has("WriteAll discards elements buffered by Write"):
		w.open = nil
	case w.has("WriteAll drops the last element"):
		vs = vs[:len(vs)-1]
	case w.has("WriteAll sorts the slice"):
		slices.Sort(vs)
	}
	w.open = append(w.open, vs...)
	return nil
}

func TestDefectsOfBatchWritersAreDetected(t *testing.T) {
	check := func(flaw string) error {
		return verify(t.Context(), elements(), func() Place[string] {
			to := &table{map[string][]string{}}
			return Place[string]{
				Sink: func() sink.Sink[string] { return flawedBatchSink{flawedSink{flaw, to, map[string][]string{}}} },
				Read: to.read,
			}
		})
	}
	if err := check(""); err != nil {
		t.Error(err)
	}
	for flaw, says := range map[string]string{
		"WriteAll retains the slice":                   "which is not an input element",
		"WriteAll discards elements buffered by Write": "readers do not see",
		"WriteAll drops the last element":              "readers do not see",
		"WriteAll sorts the slice":                     "modified its elements",
	} {
		if err := check(flaw); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got error %v, want one containing %q", flaw, err, says)
		}
	}
}
