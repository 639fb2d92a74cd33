package compat

import (
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/internal/state/checkpoint"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/upgrade"
	"github.com/millrace/millrace/internal/upgrade/describe"
	"github.com/millrace/millrace/internal/upgrade/explain"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file converts between manifests and the descriptions of package upgrade.

// readManifest returns the description of the job that has taken a checkpoint.
func readManifest(m *checkpoint.Manifest, sinksCommitted bool) *upgrade.Stored {
	old := &upgrade.Stored{Exists: m.ID != 0, Program: m.Program, Finished: m.Finished, Draining: m.Draining}
	old.LacksDigests = m.Program == ""
	for _, t := range m.Transforms {
		out := upgrade.Transform{
			Name: t.Name, Kind: t.Kind, Site: t.Site, Windows: t.Windows, Trigger: t.Trigger, Lateness: t.Lateness,
			Description: t.Description, Target: t.Target, Destination: (*upgrade.Destination)(t.Destination),
			Marks: t.Marks, From: t.Inputs, Revisions: t.Revisions, Logic: t.Logic, Columns: t.Columns, SQL: (*upgrade.Operator)(t.SQL),
			Inferred: t.Inferred, PlanVersion: t.PlanVersion, History: readHistory(m, t),
		}
		if t.SQL != nil && t.SQL.Scope == "" {
			out.KeyedTable = lineage.KeyedTableOf(t.Name)
		}
		old.Transforms = append(old.Transforms, out)
	}
	for _, s := range m.Sources {
		old.Sources = append(old.Sources, upgrade.SavedSource{Name: s.Name, Splits: len(s.Splits)})
	}
	for _, c := range m.Cells {
		if _, isIndex := backend.IndexedStateName(c.Name, c.Schemas); !isIndex {
			old.States = append(old.States, c.Name)
		}
	}
	if !sinksCommitted {
		old.PendingSinks = lists.Map(m.Sinks, func(s checkpoint.Sink) string { return s.Name })
	}
	return old
}

func readHistory(m *checkpoint.Manifest, t checkpoint.Transform) upgrade.History {
	h := upgrade.History{
		Tables: lists.Map(t.Tables, readTableInput), Partial: (*upgrade.Partial)(t.Partial),
		Unopened: t.Unopened, ZonedTimes: t.ZonedTimes, ZonesChecked: t.ZonesChecked,
	}
	h.HasState = slices.ContainsFunc(m.Cells, func(c checkpoint.Cell) bool { return upgrade.TransformOf(c.Name) == t.Name })
	h.HasSideInputs = slices.ContainsFunc(m.Cells, func(c checkpoint.Cell) bool { return c.Name == t.Name+"/"+engine.SideInputState(1) })
	if i := slices.IndexFunc(m.Stages, func(s checkpoint.Stage) bool { return s.Name == t.Name }); i >= 0 {
		s := StageProgress{Stage: m.Stages[i]}
		h.Progress = upgrade.Progress{IsKnown: true, Watermark: s.Watermark, Out: s.Out, Highest: s.Highest, IsMidway: len(s.Midway) > 0}
		h.HasReleasedRows = !t.Retains && s.HighestWatermark() >= model.EndOfGlobalWindow
	}
	return h
}

func readTableInput(t checkpoint.TableInput) upgrade.TableInput {
	readTap := func(tap checkpoint.Tap) upgrade.SavedTap { return upgrade.SavedTap(tap) }
	return upgrade.TableInput{
		Port: t.Port, Revisions: t.Revisions, Pending: t.Pending, Rewrite: t.Rewrite, Loading: t.Loading, Stale: t.Stale, Unverified: t.Unverified,
		Taps: lists.Map(t.Taps, readTap), Checks: lists.Map(t.Checks, readTap),
	}
}

// recordsOf returns the transforms of a job as a new checkpoint has them.
func recordsOf(job *upgrade.Job) []checkpoint.Transform {
	return lists.Map(job.Nodes, func(n *upgrade.Node) checkpoint.Transform {
		return checkpoint.Transform{
			Name: n.Name, Kind: n.Kind, Site: n.Site, Windows: n.Windows, Trigger: n.Trigger, Lateness: n.Lateness, ExpiredUntil: model.MinTimestamp,
			Description: n.Description, Target: n.Target, Marks: n.Marks, Inputs: n.From, Columns: n.Columns,
			History: checkpoint.History{Revisions: n.Revisions, Logic: n.Logic, SQL: (*checkpoint.Operator)(n.SQL), Inferred: n.Inferred, PlanVersion: n.PlanVersion},
		}
	})
}

// Describe returns the record of an input for a new checkpoint, without its taps.
func (u *Upgrade) Describe(in *describe.Input) checkpoint.TableInput {
	w := u.Work(in)
	return checkpoint.TableInput{Port: in.Port, Revisions: w.Revisions, Stale: explain.Note(w.Stale), Unverified: explain.Note(w.Unverified)}
}

// DescribeDestination returns the record of a destination for a new checkpoint.
func DescribeDestination(d *mirror.Destination) checkpoint.Destination {
	return checkpoint.Destination{Location: d.Location, Server: d.Server, Key: d.Key, Columns: d.Columns, Exclusive: d.Ownership == mirror.Exclusive}
}
