package blocks

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/state/backend"
	"github.com/millrace/millrace/model"
)

// A logIdentity is the header of a key group's state log. It lets a restored task reject the state of another
// pipeline, and decode values whose types have changed. Logs from older versions have none and are read unchecked.
type logIdentity struct {
	Groups  int    `json:"groups"`
	Stage   string `json:"stage"` // name of the stage's first transform
	Kind    string `json:"kind"`  // transform kind
	Windows string `json:"windows,omitempty"`
	// Cells maps each state cell to the schemas with which it may have been saved, oldest first.
	Cells map[string][]string `json:"cells,omitempty"`
	// Unsaved is set if the state was kept only in memory; see [Job.OpenInMemory].
	Unsaved bool `json:"unsaved,omitempty"`
	// Alike is used to detect that unnamed transforms have swapped their default names. It maps each transform that could
	// be assigned this transform's default name to the features that distinguish it. It is nil if the user named this
	// transform.
	Alike map[string][]string `json:"alike,omitempty"`

	// Only a saved header has these fields; see summaries.go.

	// Parts summarizes a stateful transform of an SQL statement and its siblings, by name.
	Parts map[string]QueryPart `json:"parts,omitempty"`
	// Readers lists the consumers of the stage's retractions. It is nil, as opposed to empty, if they were not recorded.
	Readers []string `json:"readers,omitzero"`
}

// newStateIdentity returns the identity of a task whose state is in store.
func (j *Job) newStateIdentity(s *plan.Stage, store *backend.Store, names map[uint32]string) *logIdentity {
	identity := &logIdentity{Groups: j.Groups, Stage: s.Head.Name, Kind: s.Head.Kind, Windows: describeWindowing(s.Head), Cells: map[string][]string{}, Alike: j.siblingSignatures[s].featuresByName}
	store.Schemas(func(id uint32, schemas []string) { identity.Cells[names[id]] = schemas })
	return identity
}

// describeWindowing returns the windowing strategy of an aggregation, or "".
func describeWindowing(n *model.Node) string {
	if _, ok := n.Spec.(engine.ExchangeSpec); ok && len(n.Inputs) > 0 {
		return n.Inputs[0].Windowing.Strategy.String()
	}
	return ""
}

func (id *logIdentity) encode() []byte {
	b, err := json.Marshal(id)
	if err != nil {
		panic(err) // unreachable: all fields are encodable
	}
	return b
}

func decodeIdentity(b []byte) (*logIdentity, error) {
	var identity logIdentity
	if err := json.Unmarshal(b, &identity); err != nil {
		return nil, errCorruptLog
	}
	return &identity, nil
}

// savedSchemas returns the saved schemas of a state cell.
func (id *logIdentity) savedSchemas(cell string) []string { return id.Cells[cell] }

// cellsMissingFrom returns the saved state cells that are absent from current.
func (id *logIdentity) cellsMissingFrom(current *logIdentity) (removedCells []string) {
	for _, cell := range slices.Sorted(maps.Keys(id.Cells)) {
		if _, ok := current.Cells[cell]; !ok {
			removedCells = append(removedCells, cell)
		}
	}
	return removedCells
}

// A RefusedError is the reason why package upgrade refuses to restore a stage.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }
