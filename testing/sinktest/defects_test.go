package sinktest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// A table is the destination of the faulty sink. It consists of parts, each of which is either fully present or absent.
type table struct{ parts map[string][]string }

func (t *table) read() ([]string, error) {
	return slices.Concat(slices.Collect(maps.Values(t.parts))...), nil
}

// A flawedSink sink writes strings to a table. It can reproduce bugs found in real sinks.
type flawedSink struct {
	flaw   string
	to     *table
	memory map[string][]string // in-memory data, private to this process
}

func (s flawedSink) has(flaw string) bool { return s.flaw == flaw }

// A part is the output that a writer has prepared for commit.
type part struct {
	Name     string
	Elements []string
}

func (s flawedSink) Open(_ context.Context, shard sink.Shard) (sink.Writer[string], error) {
	if s.has("the first writer clears the destination") && shard.Index == 0 {
		clear(s.to.parts)
	}
	return &flawedWriter{flawedSink: s, shard: shard, number: shard.FirstPrepare}, nil
}

func (s flawedSink) Commit(_ context.Context, prepared []sink.Committable) error {
	if s.has("Commit applies only one part per shard") {
		prepared = slices.CompactFunc(slices.Clone(prepared), func(a, b sink.Committable) bool { return a.Shard.Index == b.Shard.Index })
	}
	for i, c := range prepared {
		var p part
		if err := json.Unmarshal(c.Data, &p); err != nil {
			return err
		}
		if s.has("Commit depends on the writer's in-memory state") {
			p.Elements = s.memory[p.Name]
		}
		_, again := s.to.parts[p.Name]
		if again && i == 0 && s.has("a partial commit is treated as complete") {
			return nil
		}
		switch {
		case again && s.has("a repeated commit fails"):
			return errors.New("it is there already")
		case again && s.has("a repeated commit duplicates elements"):
			s.to.parts[p.Name] = append(s.to.parts[p.Name], p.Elements...)
		default:
			s.to.parts[p.Name] = p.Elements
		}
	}
	return nil
}

func (s flawedSink) Abort(_ context.Context, prepared []sink.Committable) error {
	if s.has("Abort commits") {
		return s.Commit(context.Background(), prepared)
	}
	return nil
}

type flawedWriter struct {
	flawedSink
	shard  sink.Shard
	number uint64
	open   []string
	kept   []*string
}

func (w *flawedWriter) Write(_ context.Context, v *string, _ *model.Meta) error {
	w.open, w.kept = append(w.open, *v), append(w.kept, v)
	return nil
}

func (w *flawedWriter) Prepare(context.Context) ([]byte, error) {
	if len(w.open) == 0 {
		return nil, nil
	}
	p := part{fmt.Sprintf("%d of %d, %d", w.shard.Index, w.shard.Of, w.number), w.open}
	switch {
	case w.has("part names are reused after a restart"):
		p.Name = fmt.Sprint(w.shard.Index, w.number-w.shard.FirstPrepare)
	case w.has("Prepare omits the last element"):
		p.Elements = w.open[:len(w.open)-1]
	case w.has("Write retains the element pointer"):
		for i, v := range w.kept {
			p.Elements[i] = *v
		}
	case w.has("prepared output is visible before Commit"):
		w.to.parts[p.Name] = p.Elements
	}
	w.number++
	w.memory[p.Name] = p.Elements
	w.open, w.kept = nil, nil
	return json.Marshal(p)
}

func (w *flawedWriter) Close() error {
	if w.has("Close publishes unprepared elements") && len(w.open) > 0 {
		w.to.parts["left"] = w.open
	}
	return nil
}

func elements() (list []string) {
	for i := range 30 {
		list = append(list, fmt.Sprint("element ", i))
	}
	return list
}

func checkFlawed(t *testing.T, flaw string, opts ...Option) error {
	return verify(t.Context(), elements(), func() Place[string] {
		to := &table{map[string][]string{}}
		return Place[string]{
			Sink: func() sink.Sink[string] { return flawedSink{flaw, to, map[string][]string{}} },
			Read: to.read,
		}
	}, opts...)
}

func TestCorrectSinkPasses(t *testing.T) {
	if err := errors.Join(checkFlawed(t, ""), checkFlawed(t, "", Zombies())); err != nil {
		t.Error(err)
	}
}

func TestDefectsAreDetected(t *testing.T) {
	for flaw, says := range map[string]string{
		"the first writer clears the destination":        "readers do not see",
		"Commit applies only one part per shard":         "readers do not see",
		"Commit depends on the writer's in-memory state": "readers do not see",
		"a partial commit is treated as complete":        "readers do not see",
		"a repeated commit fails":                        "Commit: it is there already",
		"a repeated commit duplicates elements":          "2 times",
		"Abort commits":                                  "which is not committed",
		"part names are reused after a restart":          "readers do not see",
		"Prepare omits the last element":                 "readers do not see",
		"Write retains the element pointer":              "readers do not see",
		"prepared output is visible before Commit":       "which is not committed",
	} {
		err := checkFlawed(t, flaw)
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got error %v, want one containing %q", flaw, err, says)
		}
	}
	if err := checkFlawed(t, "Close publishes unprepared elements", Zombies()); err == nil {
		t.Error("writes by a zombie process were not detected")
	}
}
