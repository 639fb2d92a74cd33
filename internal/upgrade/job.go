package upgrade

import (
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/lineage"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// This file describes the job that is about to start.

// A Job is the description of a pipeline. It has the shape of the graph in package model, without specs or functions.
type Job struct {
	// Program identifies the executable and its arguments. On the Kafka runner it also covers the graph, and Executable is
	// the part that does not.
	Program, Executable string
	// Nodes holds all transforms, and Inputs the inputs of all consumers, both in topological order.
	Nodes     []*Node
	Inputs    []*Input
	Renamings []model.Renaming
	// RetainsRows is set if the job has an unbounded source, so that its tables keep their rows for an upgrade.
	RetainsRows bool
}

// A Node is a transform of a [Job].
type Node struct {
	// Transform is the part that runners record. Its History is zero.
	Transform
	// ID is the index in [Job.Nodes].
	ID              int
	Class           model.Class
	Traits          model.Traits
	Inputs, Outputs []*Collection

	// Owners holds the names by which a flag can refer to the transform.
	Owners []string
	// Generated holds the automatic names of the transform and of its composites.
	Generated []GeneratedName
	// FunctionMarks is the part of Marks that identifies functions. Signature is set together with Alike.
	FunctionMarks []string
	Signature     lineage.Signature
	// Query is set for every transform that SQL has added, even a stateless one.
	Query *plan.Operator
	// IsOnlySQL is set for a transform of a script without Go functions.
	IsOnlySQL bool
	// CollectsRejected is set for the union of a script's rejected rows.
	CollectsRejected bool
	// FiltersBySide has the values that SQL.Filters would have on each side of a self-join.
	FiltersBySide []string

	// IsStateless is set for a transform that is a function of its input, and so can run again.
	IsStateless bool
	// RunsUserCode is set if the transform calls a function of the program, or evaluates expressions of a query.
	RunsUserCode bool
	// IsLookup is set for a transform that has side inputs, and no other state.
	IsLookup, IsTimeFilter bool
	// CollectsLoads is set for the grouping that passes each load of a table to a side input at once, and so keeps no rows.
	CollectsLoads bool
	// LiftsByDefault is set for an aggregation whose state is stored by window if it has the default trigger.
	LiftsByDefault bool
	// DelaysOutput is set if the transform may hold back the effect of unbounded input until time advances.
	DelaysOutput bool

	// KeepsRowsAtEnd is set for a table that has its rows after its input has ended. StoresTimes is set for one whose rows
	// can have times.
	KeepsRowsAtEnd, StoresTimes bool
	// MayStartEmpty is set for a helper that works without earlier rows. IsUnusedHelper is set for one without a consumer.
	MayStartEmpty, IsUnusedHelper bool

	// IsMovable is set for a source whose positions stay valid when its input moves.
	IsMovable bool
	// StartsWithSnapshot is set for the source of an SQL table that starts by reading all its rows from a database.
	StartsWithSnapshot bool
	// RereadsNewFields is set for a source that reads its table again when its row type gains a field.
	RereadsNewFields bool
	// UnstoredJoinColumns has the columns of an SQL table that temporal joins use, and that the old job has not stored.
	UnstoredJoinColumns []string

	IsSink, TakesUpserts bool
	// HasOwnName is set for a sink with a name of its own, such as a sink of sqlio.
	HasOwnName bool
}

// A GeneratedName is an automatic name, such as Count#2 with the base Count. A transform's name is Name followed by Part.
type GeneratedName struct{ Name, Base, Part string }

// A Collection is an output of a transform.
type Collection struct {
	Producer *Node
	Strategy model.WindowingStrategy
	// Global is set for the global window, and Late for an output of dropped elements.
	Global, Late, Unbounded bool
	// Retracts is set if elements can be retracted. Replayable is set if the producer can emit its retained rows again.
	Retracts, Replayable bool
	MayHoldTimes         bool
}

// A Consumer is an input of a transform.
type Consumer struct {
	Node *Node
	Port int
}

// An Input is an input of a consumer: a stateful transform, a sink or another transform with external effects.
type Input struct {
	Consumer
	// ID is the index in [Job.Inputs].
	ID int
	// Mirror is set if the consumer's state or external effects cannot be discarded and computed again. An upgrade sends
	// such a consumer corrections, and so needs a ledger of the rows that it has received.
	Mirror bool
	// HasKeyedLedger is set if that ledger follows the keys of the destination.
	HasKeyedLedger bool
	// ReceivesRetractions is set if the consumer would receive the retraction of a row that it has missed.
	ReceivesRetractions bool

	// Origins are the outputs of the nearest upstream sources and consumers. Untapped are those with a path that no tap
	// observes.
	Origins, Untapped []*Collection
	// Edges are the inputs on the paths from Origins, starting with this one. EdgesToTaps are those upstream of a tap or check.
	Edges, EdgesToTaps []Consumer
	// Labels holds the sorted labels of [model.Revision] on those paths.
	Labels []string
	// Taps observe the rows of tables on each path. Checks observe timestamps, and rows that cannot be encoded.
	Taps, Checks []*Tap
	// Unchecked holds the transforms with user functions whose output no tap or check observes.
	Unchecked []*Node

	// SideState is the name of the state of a side input, or "" for another input.
	SideState string
	// HoldsVersions is set for the versions of a temporal join. VersionTable, if not nil, stores the latest of them.
	HoldsVersions bool
	VersionTable  *Node
}

// A Tap is a point at which a job keeps a digest of rows.
type Tap struct {
	// From and IsAbridged are as in [SavedTap].
	From       string
	IsAbridged bool
}

// Transforms returns the records of all transforms.
func (j *Job) Transforms() []Transform {
	return lists.Map(j.Nodes, func(n *Node) Transform { return n.Transform })
}

func isSource(n *Node) bool { return n.Class == model.Source }

// isTable reports whether the state of c's producer holds all rows of c. The results of other windows are released when
// the windows expire.
func isTable(c *Collection) bool { return c.Replayable && c.Global }

// changesRows reports whether c has the changes of rows, as opposed to the elements of a stream.
func changesRows(c *Collection) bool { return c.Retracts || c.Producer.Traits.KeepsTable }

// isNamedBy reports whether one of the names refers to n.
func isNamedBy(n *Node, names []string) bool {
	return slices.ContainsFunc(n.Owners, func(owner string) bool { return slices.Contains(names, owner) })
}

// flagName returns the name by which advice refers to n in a flag.
func (n *Node) flagName() string {
	if isSQL(n) {
		return n.Query.Statement
	}
	return n.Name
}

// upstreamNodes returns n and all transforms that feed it, directly or indirectly, nearest first.
func upstreamNodes(n *Node) []*Node {
	nodes := []*Node{n}
	for i := 0; i < len(nodes); i++ {
		for _, in := range nodes[i].Inputs {
			if !slices.Contains(nodes, in.Producer) {
				nodes = append(nodes, in.Producer)
			}
		}
	}
	return nodes
}

func (c Consumer) collection() *Collection { return c.Node.Inputs[c.Port] }

// isFromTable reports whether rows can be retracted on the way to the input.
func (in *Input) isFromTable() bool { return slices.ContainsFunc(in.Origins, changesRows) }

// isSideInput reports whether the input is a side input. Rebuilding a side input leaves the rest of its transform's
// state, and the transform's earlier output, as they are.
func (in *Input) isSideInput() bool { return in.SideState != "" }

// revisions returns the labels that call for a rebuild when they change, as they are saved.
func (in *Input) revisions() string { return quoteRevisions(in.Labels) }
