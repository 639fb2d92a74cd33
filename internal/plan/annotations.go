package plan

import (
	"slices"
	"time"

	"github.com/millrace/millrace/model"
)

// An Annotation describes a transform to upgrades and runners. It is kept in [model.Node.Functions], but is not part of the
// transform's code.
type Annotation interface{ isAnnotation() }

// Annotate attaches an annotation to a transform.
func Annotate(n *model.Node, a Annotation) { n.Functions = append(slices.Clip(n.Functions), a) }

// annotationsOf returns the annotations of n that have type A.
func annotationsOf[A Annotation](n *model.Node) (all []A) {
	for _, object := range n.Functions {
		if a, ok := object.(A); ok {
			all = append(all, a)
		}
	}
	return all
}

// FunctionsOf returns the user functions and objects of n, without its annotations.
func FunctionsOf(n *model.Node) []any {
	return slices.DeleteFunc(slices.Clone(n.Functions), func(object any) bool {
		_, isAnnotation := object.(Annotation)
		return isAnnotation
	})
}

// A Logic is the digest of the filters and expressions that a stateless transform of an SQL query evaluates. Runners
// compare these digests to detect an edited query.
type Logic string

func (Logic) isAnnotation() {}

// LogicOf returns the [Logic] of n, or "".
func LogicOf(n *model.Node) string {
	if all := annotationsOf[Logic](n); all != nil {
		return string(all[0])
	}
	return ""
}

// EmitsLoads marks a transform whose elements are successive loads of one table. Package reloads sets and reads Table.
type EmitsLoads struct{ Table any }

func (EmitsLoads) isAnnotation() {}

// LoadedTableOf returns the table with which n is marked as [EmitsLoads], or nil.
func LoadedTableOf(n *model.Node) any {
	for _, a := range annotationsOf[EmitsLoads](n) {
		return a.Table
	}
	return nil
}

// MapsBatches marks a FilterMap whose function has a faster form for a batch of elements.
type MapsBatches struct {
	// NewMapper returns that form for one task.
	NewMapper func() BatchMapper
}

func (MapsBatches) isAnnotation() {}

// A BatchMapper applies the function of a FilterMap to the first n elements of the slice values. It sets the first
// elements of the slice results, and the index in from of the element that each comes from. If it is not done, it had no
// effect, and the caller applies the function to each element.
type BatchMapper func(values any, n int, results any, from []uint8) (kept int, done bool)

// NewBatchMapper returns a mapper for one task of n, or nil if n is not marked with [MapsBatches].
func NewBatchMapper(n *model.Node) BatchMapper {
	for _, a := range annotationsOf[MapsBatches](n) {
		return a.NewMapper()
	}
	return nil
}

// WithholdsFailures marks a FilterMap whose function is deterministic, and whose input has retractions. An error of a row
// then matters only if the row is not retracted before the next commit.
type WithholdsFailures struct{}

func (WithholdsFailures) isAnnotation() {}

// HasWithholdsFailures reports whether n is marked with [WithholdsFailures].
func HasWithholdsFailures(n *model.Node) bool { return len(annotationsOf[WithholdsFailures](n)) > 0 }

// ForbidsLateRows marks an exchange that must not drop late elements if all its sources are bounded.
type ForbidsLateRows struct {
	// Explain returns the error for dropped elements, or nil if they are acceptable after all.
	Explain func(dropped int64, sources []BoundedSource) error
}

// A BoundedSource is a source of a transform that has dropped late elements.
type BoundedSource struct {
	Node *model.Node
	// NeededDelay is how far its input is out of order, or 0 if its watermark allows for that.
	NeededDelay time.Duration
}

func (ForbidsLateRows) isAnnotation() {}

// ForbidsLateRowsOf returns that annotation of n, if it has one.
func ForbidsLateRowsOf(n *model.Node) (ForbidsLateRows, bool) {
	for _, a := range annotationsOf[ForbidsLateRows](n) {
		return a, true
	}
	return ForbidsLateRows{}, false
}

// ComparesTimestamps marks a transform of a table whose result depends on the timestamps of the current rows.
type ComparesTimestamps struct{}

func (ComparesTimestamps) isAnnotation() {}

// HasComparesTimestamps reports whether n is marked with [ComparesTimestamps].
func HasComparesTimestamps(n *model.Node) bool { return len(annotationsOf[ComparesTimestamps](n)) > 0 }

// FailedPairs marks a join whose predicate may fail for a pair that is retracted later. The join then emits a result that
// stands for the failure, which a transform with [WithholdsFailures] must consume.
type FailedPairs struct {
	// Result is a func(left A, right B) O that returns that result.
	Result any
}

func (FailedPairs) isAnnotation() {}

// FailedPairsOf returns the Result of the [FailedPairs] of n, or nil.
func FailedPairsOf(n *model.Node) any {
	if all := annotationsOf[FailedPairs](n); all != nil {
		return all[0].Result
	}
	return nil
}

// KeysInOrder marks an UpsertTable or a JoinAsOf whose input has the changes of each key in order, as a topic does. A value that
// follows a tombstone is then newer than the tombstone, so it is never dropped.
type KeysInOrder struct{}

func (KeysInOrder) isAnnotation() {}

// HasKeysInOrder reports whether n is marked with [KeysInOrder].
func HasKeysInOrder(n *model.Node) bool { return len(annotationsOf[KeysInOrder](n)) > 0 }

// MergesTies marks an OrderByTime that emits one value for each key and timestamp. Merge is a func(a, b V) V.
type MergesTies struct{ Merge any }

func (MergesTies) isAnnotation() {}

// TieMergerOf returns the function of the annotation [MergesTies], or nil.
func TieMergerOf(n *model.Node) any {
	if all := annotationsOf[MergesTies](n); all != nil {
		return all[0].Merge
	}
	return nil
}

// NetChanges marks a Write whose sink receives only the net changes of each commit. The function returns an empty buffer.
// It comes from outside the engine, because a buffer may use the disk.
type NetChanges func() ChangeBuffer

func (NetChanges) isAnnotation() {}

// NetChangesOf returns the [NetChanges] of n, or nil.
func NetChangesOf(n *model.Node) NetChanges {
	if all := annotationsOf[NetChanges](n); all != nil {
		return all[0]
	}
	return nil
}

// A ChangeBuffer adds up the changes of encoded rows; see package netchanges.
type ChangeBuffer interface {
	Add(key, row, meta []byte, count int64) error
	Flush(write func(key, row, meta []byte, count int64) error) error
	Close() error
}

// Check marks the transforms of the library that together forward a stream unchanged, or fail. Their output is valid even if
// their state starts empty.
type Check struct{}

func (Check) isAnnotation() {}

// StateIsOptional implements describe.OptionalState.
func (Check) StateIsOptional() {}

// IsCheck reports whether n is marked with [Check].
func IsCheck(n *model.Node) bool { return len(annotationsOf[Check](n)) > 0 }

// A Result marks the last transform of an SQL query that is inserted into a table with a primary key.
type Result struct {
	// HasDistinctKeys is set if the plan proves that no two rows have the same primary key.
	HasDistinctKeys bool
}

func (Result) isAnnotation() {}

// ResultOf returns the [Result] of n.
func ResultOf(n *model.Node) (result Result, ok bool) {
	all := annotationsOf[Result](n)
	if len(all) == 0 {
		return Result{}, false
	}
	return all[len(all)-1], true
}

// SharedDestination marks a sink whose destination may keep rows that the sink's input lacks.
type SharedDestination struct{}

func (SharedDestination) isAnnotation() {}

// SharesDestination identifies the annotation to package mirror.
func (SharedDestination) SharesDestination() {}

// InputColumns marks an aggregation that keeps its name if an edit changes the columns of its input rows. The schema of such
// a row does not describe them, so a runner must convert the rows that an earlier version has sent.
type InputColumns struct {
	// IDs identifies each column.
	IDs []string
	// NewConverter returns a function that changes a row with the stored columns, given a pointer to it.
	NewConverter func(storedIDs []string) func(row any)
}

func (*InputColumns) isAnnotation() {}

// InputColumnsOf returns the [InputColumns] of n, or nil.
func InputColumnsOf(n *model.Node) *InputColumns {
	for _, a := range annotationsOf[*InputColumns](n) {
		return a
	}
	return nil
}
