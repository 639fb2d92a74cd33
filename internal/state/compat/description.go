package compat

import (
	"fmt"

	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/upgrade"
)

// A Description is the list of transforms in a manifest, as the Kafka runner and Flink store it.
type Description []byte

// DescriptionOf returns the description of a job.
func DescriptionOf(job *upgrade.Job) (Description, error) {
	records := recordsOf(job)
	for i, n := range job.Nodes {
		records[i].Destination = (*checkpoint.Destination)(n.Destination)
	}
	return checkpoint.EncodeTransforms(records)
}

// ReshuffleKind is the stored kind of a transform that only redistributes.
const ReshuffleKind = "Reshuffle"

// Read returns the job that has stored d.
func (d Description) Read() (*upgrade.Stored, error) {
	records, err := checkpoint.DecodeTransforms(d)
	if err != nil {
		return nil, fmt.Errorf("the stored description of the job is corrupt: %w", err)
	}
	old := &upgrade.Stored{Exists: true, TablesKeepDigests: true}
	for _, t := range readManifest(&checkpoint.Manifest{Transforms: records}, true).Transforms {
		// Only exchanges record their windows.
		t.HasStage = len(t.From) == 0 || t.Windows != ""
		t.HasState = t.HasStage && t.Kind != ReshuffleKind
		old.Transforms = append(old.Transforms, t)
	}
	return old, nil
}

// DecideSavepoint decides about the edits since d for a runner that assigns state by position, and whose stages check their own
// types. The runner itself decides about the state that is dropped.
func (d Description) DecideSavepoint(job *upgrade.Job, can upgrade.Capabilities) (upgrade.Decision, error) {
	old, err := d.Read()
	if err != nil {
		return upgrade.Decision{}, err
	}
	evidence := upgrade.Evidence{Matching: upgrade.Match(old, job, can), Stages: map[*upgrade.Node]upgrade.StageFit{}}
	for _, n := range job.Nodes {
		if n.Family() != "" { // only the whole job shows that the parts of a statement have changed places
			evidence.Stages[n] = upgrade.StageFit{}
		}
	}
	return upgrade.Decide(old.WithNames(evidence.Matching.Names), job, evidence, can), nil
}
