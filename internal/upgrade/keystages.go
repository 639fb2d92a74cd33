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

// ledgerToCopy returns the ID of the ledger that fills a new key stage on a runner without rebuilds, or 0. The stage must
// hold the rows that its sink has received, which are those of the sink's ledger.
func (u *planner) ledgerToCopy(stage *Input) uint32 {
	if u.can.Rebuilds || !u.isNew(stage.Node) || len(stage.Taps) != 1 {
		return 0
	}
	i := slices.IndexFunc(u.job.Inputs, func(sink *Input) bool { return sink.isInKeyStage(stage.Node.Name) })
	if i < 0 {
		return 0
	}
	sink := u.subjectOf(u.job.Inputs[i])
	if !sink.in.HasKeyedLedger || sink.saved == nil || len(sink.saved.Taps) != 1 {
		return 0
	}

	// The rows are copied without a migration.
	saved := sink.saved.Taps[0]
	if fit := u.evidence.Rows[StoredRows{sink.in.Taps[0], saved.Schema}]; fit.Failure != "" || fit.HasEvolved {
		return 0
	}
	return saved.Ledger
}

// copiesLedger reports whether the consumer is a key stage that needs no rebuild, as when a job without one moves to
// the Kafka runner.
func (s subject) copiesLedger() bool { return s.ledgerToCopy(s.in) != 0 }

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
