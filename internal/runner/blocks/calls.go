package blocks

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/state/backend"
)

// PendingCalls holds the elements of a key group whose asynchronous calls were still pending in state imported from
// another runner. They are kept outside the state log, which never contains pending calls because a bundle waits for
// all of its calls. The task's first bundle issues the calls again.
type PendingCalls struct {
	Groups int    `json:"groups"`
	Cells  []Cell `json:"cells"`
	// Entries holds the saved key-value pairs of the pending elements, in key order.
	Entries [][2][]byte `json:"entries"`

	claimedStateNames []string // names of the state cells claimed by tasks
}

// PendingCallsOf returns a key group's pending calls in the imported state, or nil if it has none.
func (j *Job) PendingCallsOf(from ImportedState, group int) (*PendingCalls, error) {
	c := &PendingCalls{Groups: from.Groups, Cells: slices.SortedFunc(slices.Values(from.Cells), func(a, b Cell) int { return int(a.ID) - int(b.ID) })}
	for _, cell := range c.Cells {
		list := from.Open(binary.BigEndian.AppendUint32(nil, cell.ID), binary.BigEndian.AppendUint32(nil, cell.ID+1))
		for list.Next() {
			if key := list.Key(); backend.OwnerOfGroup(int(binary.BigEndian.Uint16(key[len(key)-2:])), from.Groups, j.Groups) == group { // the keys of pending calls end with their key group
				c.Entries = append(c.Entries, [2][]byte{bytes.Clone(key), bytes.Clone(list.Value())})
			}
		}
		if err := list.Close(); err != nil {
			return nil, err
		}
	}
	if c.Entries == nil {
		return nil, nil
	}
	return c, nil
}

// WithPendingCalls returns a copy of the job whose new tasks restore the pending calls c, which may be nil. All of
// those tasks must belong to the same key group.
func (j *Job) WithPendingCalls(c *PendingCalls) *Job {
	clone := *j
	clone.pendingCalls = c
	return &clone
}

// Err returns an error if any of the pending elements were not restored by a task. It may be called on a nil c.
func (c *PendingCalls) Err() error {
	if c == nil {
		return nil
	}
	for _, cell := range c.Cells {
		if !slices.Contains(c.claimedStateNames, cell.Name) {
			return fmt.Errorf("the pipeline no longer has %s, which holds pending elements; restart with the pipeline version whose state was restored", cell.Name)
		}
	}
	return nil
}

func (c *PendingCalls) newTask(config engine.Config) (*engine.Task, error) {
	find := func(name string) Cell {
		if i := slices.IndexFunc(c.Cells, func(cell Cell) bool { return cell.Name == name }); i >= 0 {
			return c.Cells[i]
		}
		return Cell{} // no saved state cell has ID 0
	}
	d := backend.NewStore(func(name string) uint32 {
		c.claimedStateNames = append(c.claimedStateNames, name)
		return find(name).ID
	}, config.KeyGroups, config.Index, config.Of)
	d.EnableSchemaMigration(func(name string) []string { return find(name).Schemas })
	d.EnableKeyGroupConversion(c.Groups)
	config.Resumes = d
	t, err := engine.NewTask(config)
	if err != nil {
		return nil, err
	}
	var all logState
	for _, e := range c.Entries {
		all.entries = append(all.entries, logKeyValue{e[0], e[1]})
	}
	for _, u := range d.Upgrades() {
		err = errors.Join(err, u.Incompatible)
	}
	if err = errors.Join(err, d.Load(all.iterate, func() error { return nil })); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	return t, nil
}
