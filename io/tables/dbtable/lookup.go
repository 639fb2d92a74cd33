package dbtable

import (
	"database/sql"
	"fmt"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/io/sqlio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// reload reads the whole table periodically, for FOR SYSTEM_TIME AS OF now().
func reload(p *model.Pipeline, t *script.Table, name string) model.PCollection[[]value.Row] {
	o := sqlio.LookupOptions{Table: t.Text("table", t.Name), Every: t.Duration("lookup_every"), MaxRows: t.Int("lookup_max_rows", 0)}
	db := open(t)
	lookup := sqlio.TextLookupSource(db, o, service.Names(t))
	loads := transforms.Read(p, checked(lookup, t, db), model.Name(name))
	scripted.DescribeInput(loads.Collection(), scriptedLoads(t, lookup))
	return transforms.Map(loads, func(texts map[int][]sql.NullString) []value.Row {
		rows, err := decodeLookedUp(t, len(texts), func(i int) []sql.NullString { return texts[i] })
		if err != nil {
			panic(usercode.Failure{Err: err})
		}
		return rows
	}, model.Name(name+"/decode"))
}

// decodeLookedUp converts the rows that a lookup has read.
func decodeLookedUp(t *script.Table, count int, textsOf func(int) []sql.NullString) ([]value.Row, error) {
	shown := t.Key
	if shown == nil {
		shown = []int{0}
	}
	rows := make([]value.Row, count)
	for i := range rows {
		texts := textsOf(i)
		if err := service.CheckNumbers(t, texts, false); err != nil {
			return nil, err
		}
		row, err := service.RowWithWidened(t, withHexBytes(t, texts))
		if err != nil {
			return nil, value.Error(fmt.Sprintf("table %s: %s: %v", t.Name, service.LocateRow(t, texts, shown), err))
		}
		rows[i] = row
	}
	return rows, nil
}
