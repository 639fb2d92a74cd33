package dbtable

import (
	"database/sql"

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
	shown := t.Key
	if shown == nil {
		shown = []int{0}
	}
	return transforms.Map(loads, func(texts map[int][]sql.NullString) []value.Row {
		rows := make([]value.Row, len(texts))
		for i := range rows {
			if err := service.CheckNumbers(t, texts[i], false); err != nil {
				panic(usercode.Failure{Err: err})
			}
			row, err := service.RowWithWidened(t, withHexBytes(t, texts[i]))
			if err != nil {
				value.Fail("table %s: %s: %v", t.Name, service.LocateRow(t, texts[i], shown), err)
			}
			rows[i] = row
		}
		return rows
	}, model.Name(name+"/decode"))
}
