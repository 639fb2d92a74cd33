// Package versions records the pipeline versions of an application, and presents them to package upgrade.
//
// Invariant: two versions with the same fingerprint and format level can run side by side. They have the same stages, and
// the same encodings for blocks and state.
package versions

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/runner/blocks"
	"github.com/millrace/millrace/internal/state/compat"
	"github.com/millrace/millrace/model/coder"
)

// Records are written in the newest format. Format 2 added Renamed and Drained, and format 3 added Level.
const oldestFormat, newestFormat = 1, 3

// A Version is a record in the plans topic.
type Version struct {
	Format      int    `json:"format"`
	Fingerprint uint64 `json:"fingerprint,string"`
	// Topics holds the IDs of the blocks and changelog topics.
	Topics string  `json:"topics"`
	Stages []Stage `json:"stages"`
	// Description is what upgrades compare. It is not part of the fingerprint, and neither are the next fields.
	Description compat.Description `json:"description,omitempty"`
	// SinkNames has the names that sinks have of their own, by the names of their transforms.
	SinkNames map[string]string `json:"sinkNames,omitempty"`
	// Program identifies the executable and its own arguments, or is "" if the job has kept no digests.
	Program string `json:"program,omitempty"`
	summaries
	// Inferred has the schemas that SQL tables have taken from databases. Only the columns of widened tables are part of the
	// fingerprint. Older programs do not write it.
	Inferred []resolved.Schema `json:"inferred,omitempty"`
	// PlanVersion is that of [resolved.Record]. It is not part of the fingerprint either.
	PlanVersion int `json:"planVersion,omitempty"`
	// Renamed maps stage names in the previous version to their new names.
	Renamed map[string]string `json:"renamed,omitempty"`
	// Drained reports that the input is treated as ended.
	Drained bool `json:"drained,omitempty"`
	// NamesSinks reports that all sink stages are named after their sinks. Older programs numbered the stages of
	// sharded sinks.
	NamesSinks bool `json:"namesSinks,omitempty"`
	// Saved is the location of the savepoint taken after this version last ran.
	Saved string `json:"saved,omitempty"`
	// Upgrade is the directory of the upgrade that has saved the application. Workers do not start while it is set.
	Upgrade string `json:"upgrade,omitempty"`
	// From identifies the checkpoint that the application was restored from. Only the first version has it.
	From string `json:"from,omitempty"`
	// Level is the format level that a release must know to run the application; see levels.go.
	Level int `json:"level,omitempty"`

	// Recorded is the timestamp of the record, or zero if the version is not recorded yet.
	Recorded time.Time `json:"-"`

	currentNames map[string]string // for the transforms in Description, or nil; not stored
}

// A Stage holds the properties that the next version must be compatible with.
type Stage struct {
	Name     string          `json:"name"`
	Identity json.RawMessage `json:"identity"`
	// Inputs are the schemas of the stage's input blocks. Folded reports that the blocks contain accumulators instead of
	// elements.
	Inputs []*coder.Schema `json:"inputs,omitempty"`
	Folded bool            `json:"folded,omitempty"`
	Feeds  []string        `json:"feeds,omitempty"`
	// Columns has the IDs of [plan.InputColumns], unless the blocks are folded. Older programs do not write it.
	Columns []string `json:"columns,omitzero"`
}

// Encode returns the value of v's record.
func (v Version) Encode() []byte {
	if v.Description != nil {
		v.summaries = summaries{}
	}
	v.Format = newestFormat
	return v.marshal()
}

func (v Version) marshal() []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // all fields are JSON-encodable
	}
	return b
}

// Decode decodes a record written by Encode.
func Decode(b []byte) (*Version, error) {
	var v Version
	switch err := json.Unmarshal(b, &v); {
	case v.Format > newestFormat || v.Level > level:
		return nil, errors.New("a newer version of Millrace has written the record; use that version")
	case err != nil || v.Format < oldestFormat:
		return nil, errors.New("something other than Millrace has written the record; choose another application name")
	}
	return &v, v.deriveSummaries()
}

// FromJob returns the Version of job, ignoring earlier versions.
func FromJob(job *blocks.Job) (*Version, error) {
	v := &Version{Format: newestFormat, Level: level}
	for _, s := range job.Plan.Stages {
		compatibility, err := job.CheckCompatibility(s.ID, nil)
		if err != nil {
			return nil, err
		}
		stage := Stage{Name: s.Head.Name, Identity: compatibility.Identity, Folded: engine.SendsAccumulators(s.Head)}
		if columns := plan.InputColumnsOf(s.Head); columns != nil && !stage.Folded {
			stage.Columns = append([]string{}, columns.IDs...) // an empty list differs from an unknown one
		}
		for _, c := range job.InputCoders(s.ID) {
			stage.Inputs = append(stage.Inputs, c.Schema())
		}
		for _, f := range s.Feeds {
			stage.Feeds = append(stage.Feeds, fmt.Sprint(f.Port, " ", f.From.Head.Name))
		}
		v.Stages = append(v.Stages, stage)
	}

	// Blocks in flight carry the fingerprint, so it depends on neither the format nor the level.
	h := fnv.New64a()
	h.Write(Version{Format: oldestFormat, Stages: v.Stages}.marshal())

	// A widened table keeps its stages, but a worker with the former columns would store short rows after the reread.
	record := resolved.RecordOf(job.Plan.Pipeline)
	for _, s := range record.Schemas {
		if s.HasAddedColumns() {
			fmt.Fprintf(h, "%q %q", s.Table, s.Stored)
		}
	}
	v.Fingerprint = h.Sum64()
	v.NamesSinks = true
	v.SinkNames = sinkNamesOf(job.Plan.Pipeline)
	v.Inferred = record.Schemas
	v.PlanVersion = record.PlanVersion

	var err error
	v.Description, err = compat.DescriptionOf(job.Describe())
	if err != nil {
		return nil, err
	}
	return v, v.deriveSummaries()
}

// CompatibilityKey returns a key shared by all pipeline versions that can run alongside the latest version. The key
// includes the fingerprint and the format level. It also includes the locations of relocated sources and sinks, because a
// worker must not commit output that another worker has prepared in a different location.
func CompatibilityKey(all []*Version) string {
	last := all[len(all)-1]
	key := fmt.Sprintf("%016x-level%d", last.Fingerprint, last.Level)
	h, moved := fnv.New64a(), false
	for _, name := range slices.Sorted(maps.Keys(last.Places)) {
		first := all[slices.IndexFunc(all, func(v *Version) bool { return v.Places[name] != "" })]
		if first.Places[name] != last.Places[name] {
			fmt.Fprintf(h, "%q %q", name, last.Places[name])
			moved = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(last.Destinations)) {
		first := all[slices.IndexFunc(all, func(v *Version) bool { return v.Destinations[name].Location != "" })]
		before := first.Destinations[name]
		now := last.Destinations[name]
		if !before.hasLocationOf(now) || !slices.Equal(before.Key, now.Key) {
			fmt.Fprintf(h, "%q %q", name, now)
			moved = true
		}
	}
	if moved {
		return fmt.Sprintf("%s-%016x", key, h.Sum64())
	}
	return key
}

// StageIndex returns the index of a stage in v, or -1.
func (v *Version) StageIndex(name string) int {
	return slices.IndexFunc(v.Stages, func(s Stage) bool { return s.Name == name })
}
