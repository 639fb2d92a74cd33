package pgio

import (
	"database/sql"
	"sync/atomic"

	"github.com/millrace/millrace/model"
)

// A SlotGroup reads tables of one database through one replication slot, with the guarantee of [ShareSlot]. The zero value
// is an empty group. It belongs to one pipeline.
//
// Unlike with ShareSlot, each table has the transforms and the state that it has with a slot of its own. A table can
// therefore join or leave the group without losing state.
//
// Only the direct runner shares the slot; on other runners, each table has its own.
//
// The slot is that of the table with the first slot name at the first start, and keeps its name. A job without a state
// directory uses a temporary slot instead.
type SlotGroup struct {
	members []*memberSource // fixed once the pipeline is built
	// attempt is nil unless the direct runner is running the pipeline.
	attempt atomic.Pointer[groupAttempt]
}

// Sharing determines whether a table of a [SlotGroup] uses the group's slot. A table that changes its slot is read again.
type Sharing uint8

const (
	// ShareIfNew uses the group's slot. It fails if the job has already read the table through a slot of its own.
	ShareIfNew Sharing = iota
	// ShareAlways uses the group's slot.
	ShareAlways
	// ShareNever uses a slot of its own, whose snapshot resumes after a restart. Transactions are then not whole.
	ShareNever
)

// GroupedTextUpserts is like [TextUpserts] for a table of a group: -> PCollection[KV[K, *[]sql.NullString]]. All tables of
// the group must have the same Options.URL and Options.Publication.
//
// State: as for TextUpserts.
func GroupedTextUpserts[K comparable](p *model.Pipeline, g *SlotGroup, sharing Sharing, o Options, columns TextColumns, key func([]sql.NullString) K, opts ...model.Option) (out model.PCollection[model.KV[K, *[]sql.NullString]]) {
	m := g.addMember(sharing, o, newUpsertSource(newTextCapture(o, columns), key))
	p.InScope(p.ScopeName("pgio.TextUpserts", opts), func() { out = upserts(m.read(p), o.Table, key) })
	return out
}

func (g *SlotGroup) addMember(sharing Sharing, o Options, src *cdcSource[[]sql.NullString]) *memberSource {
	m := &memberSource{capture: src.capture, alone: src, group: g, index: len(g.members), sharing: sharing, namesPublication: o.Publication != ""}
	g.members = append(g.members, m)
	return m
}
