package pgio

import (
	"database/sql"

	"github.com/millrace/millrace/internal/transforms/replica"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// GroupedTextEdits is like [GroupedTextUpserts], but stores no rows. It returns the input of [replica.Table], which has the
// only copy of them. The function converts a row, in which an omitted value looks like NULL. A deletion needs only its key.
// The function does not receive the rows that the source has parsed; see parsed.go.
//
// Not for users.
func GroupedTextEdits[R ~string](p *model.Pipeline, g *SlotGroup, sharing Sharing, o Options, columns TextColumns, convert func(texts []sql.NullString, isDeletion bool) (key, row R), opts ...model.Option) (out model.PCollection[model.KV[R, replica.Edit[R]]]) {
	c := newTextCapture(o, columns)
	c.PartialUpdates = true
	c.storesRows = true
	m := g.addMember(sharing, o, &cdcSource[[]sql.NullString]{capture: c})

	toEdit := func(c *textChange, out *model.KV[R, replica.Edit[R]]) bool {
		edit := replica.Edit[R]{Kind: editKinds[c.Op]}
		if c.Op == rereadRow || c.Op == endReread {
			edit.Generation = int64(c.LSN)
		}
		var key R
		if parsedKey, row, ok := asParsed(c.Row); ok {
			key = R(parsedKey)
			edit.Row = R(row)
		} else if !c.Op.appliesToAllRows() {
			isDeletion := c.Op == Delete || c.Op == uncheckedDelete
			key, edit.Row = convert(c.Row, isDeletion)
			if len(c.Missing) > 0 && !isDeletion {
				edit.Omitted = omittedColumns(c.Row)
			}
		}
		*out = model.KVOf(key, edit)
		return c.Op != beginReread
	}
	p.InScope(p.ScopeName("pgio.TextUpserts", opts), func() { out = transforms.FilterMap(m.read(p), toEdit, model.Name("decode")) })
	return out
}

var editKinds = map[Op]replica.Kind{
	Snapshot: replica.Insert, Insert: replica.Insert, Update: replica.Update, Delete: replica.Delete, Truncate: replica.Truncate,
	uncheckedPut: replica.Put, uncheckedDelete: replica.DeleteIfPresent, rereadRow: replica.Confirm, endReread: replica.DeleteUnconfirmed,
}

func omittedColumns(texts []sql.NullString) (columns []int) {
	for i, text := range texts {
		if text == omittedText {
			columns = append(columns, i)
		}
	}
	return columns
}
