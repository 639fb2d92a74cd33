package mistakes_test

import (
	"database/sql"

	"github.com/millrace/millrace/io/pgio"
	"github.com/millrace/millrace/model"
)

type priceRow struct{ ID int }

var priceTable = pgio.Options{URL: "dbname=shop", Table: "prices"}

var shopSlot = pgio.Options{URL: "dbname=shop", Slot: "shop"}

var postgresql = []mistake{
	{"pgio text without columns", func(p *model.Pipeline) {
		pgio.TextUpserts(p, priceTable, pgio.TextColumns{}, func([]sql.NullString) string { return "" })
	}},
	{"pgio without a table", func(p *model.Pipeline) {
		pgio.Changes[priceRow](p, pgio.Options{URL: "dbname=shop"})
	}},
	{"pgio with an invalid slot name", func(p *model.Pipeline) {
		pgio.Changes[priceRow](p, pgio.Options{URL: "dbname=shop", Table: "prices", Slot: "my-slot"})
	}},
	{"pgio with a negative option", func(p *model.Pipeline) {
		pgio.Changes[priceRow](p, pgio.Options{URL: "dbname=shop", Table: "prices", SnapshotConnections: -1})
	}},
	{"pgio with rows that are not structs", func(p *model.Pipeline) {
		pgio.Changes[int](p, priceTable)
	}},
	{"pgio with an embedded pointer", func(p *model.Pipeline) {
		pgio.Changes[struct{ *priceRow }](p, priceTable)
	}},
	{"pgio.Table without a key function", func(p *model.Pipeline) {
		pgio.Table[int, priceRow](p, priceTable, nil)
	}},
	{"pgio.ShareSlot without a slot name", func(p *model.Pipeline) {
		pgio.ShareSlot(p, priceTable)
	}},
	{"pgio.SharedTable without a key function", func(p *model.Pipeline) {
		pgio.SharedTable[int, priceRow](pgio.ShareSlot(p, shopSlot), "prices", nil)
	}},
	{"pgio.SharedTable twice for one table", func(p *model.Pipeline) {
		slot, id := pgio.ShareSlot(p, shopSlot), func(r priceRow) int { return r.ID }
		pgio.SharedTable(slot, "prices", id)
		pgio.SharedTable(slot, "prices", id)
	}},
	{"pgio.Changes with Reread", func(p *model.Pipeline) {
		pgio.Changes[priceRow](p, pgio.Options{URL: "dbname=shop", Table: "prices", Reread: "1"})
	}},
}
