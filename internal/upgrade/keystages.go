package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/state/lineage"
)

// A key stage is the helper that stores the rows of each key on their way to a SQL statement's database sink. The same
// statement has that stage on the Kafka runner, and may lack it on the direct runner. This file keeps
// a move between the runners from counting as an edit.

// mayHaveKeyStage reports whether the input is the changelog of a SQL statement's mirror.
func (in *Input) mayHaveKeyStage() bool {
	return isSQL(in.Node) && in.Node.IsSink && !in.ReceivesRetractions
}

// isInKeyStage reports whether the named transform is part of the input's key stage. Either job may have the transform.
func (in *Input) isInKeyStage(name string) bool {
	owner, isHelper := lineage.HelperOwner(name)
	return isHelper && owner == in.Node.Name && in.mayHaveKeyStage()
}

// edgesOutsideKeyStage returns the edges upstream of the input, except for those into its key stage.
func (in *Input) edgesOutsideKeyStage() []Consumer {
	return slices.DeleteFunc(slices.Clone(in.Edges[1:]), func(e Consumer) bool { return in.isInKeyStage(e.Node.Name) })
}

// fillsKeyStage reports whether the consumer is a key stage that is filled while a runner without rebuilds imports a
// checkpoint, as when a job without that stage moves to the Kafka runner.
func (s subject) fillsKeyStage() bool {
	stage := s.in
	if s.can.Rebuilds || !s.isNew(stage.Node) || len(stage.Taps) != 1 {
		return false
	}
	i := slices.IndexFunc(s.job.Inputs, func(sink *Input) bool { return sink.isInKeyStage(stage.Node.Name) })
	if i < 0 {
		return false
	}

	// Only the checkpoints of the direct runner have ledgers.
	sink := s.subjectOf(s.job.Inputs[i])
	return sink.in.HasKeyedLedger && sink.saved != nil && len(sink.saved.Taps) == 1 && sink.saved.Taps[0].Ledger != 0
}

// isOmittedKeyStage reports whether a saved transform is the key stage of a sink that continues without it, or the unused
// helper of that sink's changelog. Nothing is lost with their state.
func (u *planner) isOmittedKeyStage(name string) bool {
	owner, isHelper := lineage.HelperOwner(name)

	// Without a description, only the current job shows that the helper's owner leads to a mirror.
	isUndescribed := isHelper && u.lacksDescription
	isOwner := func(e Consumer) bool { return e.Node.Name == owner }
	return (isUndescribed || u.wasMirrorHelper(name)) && slices.ContainsFunc(u.job.Inputs, func(in *Input) bool {
		return in.mayHaveKeyStage() && slices.ContainsFunc(in.Edges, isOwner)
	})
}
