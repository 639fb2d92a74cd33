package upgrade

import (
	"cmp"

	"github.com/millrace/millrace/internal/util/lists"
)

// Capabilities states what a runner can do about an edit, and what the user permits.
type Capabilities struct {
	// MovesState is set if the state is in a checkpoint, from which any transform can load any part. Otherwise each
	// stage has a log of its own, and stale results are refused.
	MovesState bool
	// Rebuilds is set if the runner can replay the tables of that checkpoint.
	Rebuilds bool
	// ForApplication is set if the checkpoint is that of a Kafka application, whose flags the advice must use.
	ForApplication bool
	// ForSavepoint is set if the state is in a savepoint of Flink, which no command can rebuild.
	ForSavepoint bool
	// ChecksConnectors is set if the runner itself checks that positions and output belong to their sources and sinks.
	ChecksConnectors bool

	// AllowChangedIO lets sources and sinks resume at another location.
	AllowChangedIO bool
	// Rebuild names the transforms to rebuild although no change is detected. AllowPartial names those to exempt from
	// rebuilds and corrections.
	Rebuild, AllowPartial []string
	// ForbidRebuild rejects an upgrade that needs a rebuild.
	ForbidRebuild bool
	// NoPrecautions omits the rebuilds for which no edit is certain. Their consumers are listed as unverified.
	NoPrecautions bool
	// EmitPartial lets new aggregations emit the results of their incomplete windows.
	EmitPartial bool
}

func (c Capabilities) mayRebuild() bool { return c.Rebuilds && !c.ForbidRebuild }

// A planner holds the arguments and the intermediate results of one call of [Decide].
type planner struct {
	Decision
	old      *Stored
	job      *Job
	evidence Evidence
	can      Capabilities

	current         []Transform          // of job
	savedTransforms map[string]Transform // of old
	formerNames     map[string]string
	// sameExecutable is set if the checkpoint was taken by this executable, with the same arguments.
	sameExecutable bool
	// lacksDescription is the result of [Stored.lacksDescriptionOf].
	lacksDescription bool

	baseChanges []Change // the comparison without regard to tables
	causes      map[*Input]cause
	stale       staleInputs
	spared      map[*Input]bool     // see [planner.maySpare]
	partial     map[string]*Partial // by transform name; only the transforms that this upgrade makes partial
}

// Decide returns what happens if a job starts from the state of an old one. The old job must have the names that [Match]
// has found.
func Decide(old *Stored, job *Job, evidence Evidence, can Capabilities) Decision {
	u := newPlanner(old, job, evidence, can)
	u.sameExecutable = old.Program != "" && cmp.Or(old.Executable, old.Program) == cmp.Or(job.Executable, job.Program)
	u.IsUnchanged = old.Program != "" && old.Program == job.Program && hasSameGraph(job, old)

	u.compareStates()
	u.decideTables()
	if can.MovesState && !can.Rebuilds {
		u.reportUnreplayedTables()
	}
	u.refuseDoubleCounts()
	u.refuseIncompleteWindows()
	u.ignoreRenamesInRereadRows()
	u.refuseLostWaitingElements()
	u.refuseEditsWithoutDescription()
	if can.MovesState {
		u.listWork()
	}
	return u.Decision
}

func newPlanner(old *Stored, job *Job, evidence Evidence, can Capabilities) *planner {
	return &planner{
		old: old, job: job, evidence: evidence, can: can,
		current: job.Transforms(), savedTransforms: old.byName(), formerNames: evidence.Matching.formerNames(),
		lacksDescription: old.lacksDescriptionOf(job),
		causes:           map[*Input]cause{}, stale: staleInputs{}, spared: map[*Input]bool{}, partial: map[string]*Partial{},
	}
}

// listWork describes how a runner carries out the decision on a checkpoint.
func (u *planner) listWork() {
	u.IsPrecautionary = u.isPrecautionary()
	u.Suspects = u.suspects()
	u.Verifiable, u.TablesToReplay, u.NeedsReplay = u.verifiable()
	u.Work = lists.Map(u.job.Inputs, u.workOf)
	u.Outcomes = lists.Map(u.job.Nodes, u.outcomeOf)
}

func (u *planner) workOf(in *Input) Work {
	s := u.subjectOf(in)
	w := Work{
		Saved:          s.saved,
		Tables:         u.tablesOf(in),
		UntappedTables: u.untappedTables(in),
		Rewrites:       u.mustRewrite(in),
		KeepsRecord:    u.keepsRecord(in),
		FillsVersions:  u.fillsVersions(in),
		FillsKeyStage:  s.fillsKeyStage(),
		AwaitsSources:  u.awaitsSources(in),
		IsDeferred:     u.defersCorrections(in),
		IsDeferrable:   u.isDeferrable(in),
		MustKeepRows:   u.spared[in] && u.stale[in] == nil,
		Revisions:      in.revisions(),
		Stale:          s.staleReason(),
		Unverified:     s.lastingDoubt(),
	}
	if in.Node.Destination != nil {
		w.Comparison = Comparison{
			Saved:        u.savedTransforms[in.Node.Name].Destination,
			IsNew:        u.isNew(in.Node),
			IsNeeded:     u.needsComparison(in),
			WasRequested: s.wasRequested(),
			Obstacle:     u.whyLedgerIsIncomplete(in),
		}
	}
	return w
}

func (u *planner) outcomeOf(n *Node) Outcome {
	o := Outcome{IsRebuilt: u.stale.isRebuilt(n), Partial: u.partial[n.Name], RetainsRows: u.retainsRows(n), HasZonedTimes: u.hasZonedTimes(n)}
	if o.Partial == nil && !u.isNew(n) && !o.IsRebuilt {
		o.Partial = u.earlierPartial(n)
	}
	return o
}
