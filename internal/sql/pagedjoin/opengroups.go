package pagedjoin

import (
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/state/backend"
)

// openGroups keeps the groups of a batch open, so that the rows of a frequent key share the work on its head and pages. All
// records of a batch belong to one side, and pending rows matter only to the other.
type openGroups struct {
	store   *store
	scratch scratch
	keys    backend.Index[value.Row]
	// groups has the open groups by the numbers of their keys, and then closed ones for reuse.
	groups []*group
	count  int
}

// maxOpenGroups bounds the memory for a large atomic update.
const maxOpenGroups = 256

// open returns the group of a key that is about to change. It may close all others.
func (o *openGroups) open(key *value.Row, hash uint64) *group {
	if o.count == maxOpenGroups {
		o.close()
	}
	i, isNew := o.keys.FindOrInsert(hash, key)
	if int(i) == len(o.groups) {
		o.groups = append(o.groups, o.newGroup())
	}
	g := o.groups[i]
	if isNew {
		o.count++
		g.open(string(*key), hash)
	}
	return g
}

func (o *openGroups) newGroup() *group { return &group{store: o.store, scratch: &o.scratch} }

// close writes all groups.
func (o *openGroups) close() {
	for _, g := range o.groups[:o.count] {
		g.close()
		o.store.evictExcess()
	}
	o.keys.Clear()
	o.count = 0
}
