package keygroup

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/runners/kafka/internal/changelog"
)

// This file edits the saved values of a key group that is not open. It needs no pipeline.

// A SavedSource is a source's state in one key group.
type SavedSource struct {
	Name string
	// Splits are all splits assigned to the key group, each at its latest saved position. A finished split has its
	// initial position.
	Splits []source.Split
	// Listed is the total number of splits that this key group has listed and assigned. Only key group 0 assigns splits.
	Listed int

	saved savedReaderState
}

// SavedValues are the values of a key group that operations need, without its keyed state.
type SavedValues struct {
	Sources    []*SavedSource // ordered by name
	valueNames []string
}

// ExtractSavedValues extracts the SavedValues from a recovered changelog.
func ExtractSavedValues(state changelog.RecoveredState) (*SavedValues, error) {
	log, v := newChangelogState(state), &SavedValues{valueNames: slices.Sorted(maps.Keys(state.Values))}
	for _, value := range v.valueNames {
		name, ok := strings.CutPrefix(value, "reader ")
		if !ok {
			continue
		}
		var r sourceReader
		if err := log.readValue(value, &r.saved); err != nil {
			return nil, err
		}
		if err := r.addSplits(log.takeRestoredValue("splits " + name)); err != nil {
			return nil, err
		}
		if r.saved.Begun > len(r.splits) {
			return nil, fmt.Errorf("%w: splits of %s are missing", changelog.ErrCorrupt, name)
		}
		for _, x := range fromStoredSplits(r.saved.Left) {
			if i := slices.IndexFunc(r.splits, func(s source.Split) bool { return s.ID == x.ID }); i >= 0 {
				r.splits[i] = x
			}
		}
		v.Sources = append(v.Sources, &SavedSource{Name: name, Splits: r.splits, Listed: r.saved.Count, saved: r.saved})
	}
	return v, nil
}

// IsFinished reports whether the ith split has been read to its end.
func (s *SavedSource) IsFinished(i int) bool {
	return i < s.saved.Begun && s.unfinishedSplitIndex(i) < 0
}

func (s *SavedSource) unfinishedSplitIndex(i int) int {
	return slices.IndexFunc(s.saved.Left, func(x storedSplit) bool { return string(x.ID) == s.Splits[i].ID })
}

// WritePositions adds a change to e that makes the unfinished splits resume at their positions in Splits.
func (s *SavedSource) WritePositions(e *changelog.Entry) {
	stored := toStoredSplits(s.Splits)
	for i, x := range stored {
		if open := s.unfinishedSplitIndex(i); open >= 0 {
			s.saved.Left[open] = x
		}
	}
	e.Set("splits "+s.Name, append(mustEncodeJSON(stored), '\n'))
	e.Set("reader "+s.Name, mustEncodeJSON(s.saved))
}

// Rewind returns a changelog entry that discards the key group's state and watermarks, and skips its unprocessed
// records before the given offset. The named sources read all their Splits again, and all other sources start as in a
// new application. Sinks keep their state, so that they add to their output instead of replacing it.
func (v *SavedValues) Rewind(next int64, sources []string) (e changelog.Entry) {
	for _, name := range v.valueNames {
		if kind, _, _ := strings.Cut(name, " "); !slices.Contains([]string{"sink", "spool", "owners", "renamed"}, kind) {
			e.Set(name, nil)
		}
	}
	e.Set("next", mustEncodeJSON(next))
	for _, s := range v.Sources {
		if slices.Contains(sources, s.Name) {
			s.saved = savedReaderState{Dealt: s.saved.Dealt, Listed: s.saved.Listed, Count: s.saved.Count, First: s.saved.First, Known: s.saved.Known, Watermark: int64(model.MinTimestamp)}
			s.WritePositions(&e)
		}
	}
	return e
}
