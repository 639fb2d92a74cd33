package kafkatable

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/io/tables/internal/schemas"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// readers has the columns that a table reads from each part of a record.
type readers struct{ key, valueWithKey, valueAlone *schemas.Reader }

func readersOf(t *script.Table, debezium bool) readers {
	isLenient := service.LenientColumns(t)
	columns := func(hasKey bool) (columns []schemas.Column) {
		for i, c := range t.Columns {
			if !t.IsMetadata(i) {
				// The source itself checks a NOT NULL column.
				isUsed := t.Used[i] || t.NotNull[i]
				isKey := slices.Contains(t.Key, i)
				columns = append(columns, schemas.Column{Field: c, Position: i, IsUsed: isUsed, NotNull: t.NotNull[i], IsKey: isKey, IsOptional: hasKey && isKey, IsLenient: isLenient[i]})
			}
		}
		return columns
	}
	values := func(hasKey bool) *schemas.Reader {
		return &schemas.Reader{Columns: func() []schemas.Column { return columns(hasKey) }, Zone: t.Zone, Subjects: subjectsOf(t, "subject", "-value"), IsEnvelope: debezium}
	}
	keyColumns := func() (columns []schemas.Column) {
		for _, i := range t.Key {
			if !t.IsMetadata(i) {
				columns = append(columns, schemas.Column{Field: t.Columns[i], IsUsed: true, NotNull: true, IsKey: true})
			}
		}
		return columns
	}
	return readers{
		key:          &schemas.Reader{Columns: keyColumns, Subjects: subjectsOf(t, "key_subject", "-key")},
		valueWithKey: values(true),
		valueAlone:   values(false),
	}
}

// subjectsOf returns the subject of each topic.
func subjectsOf(t *script.Table, option, suffix string) []string {
	return lists.Map(service.List(t.Required("topic")), func(topic string) string { return t.Text(option, topic+suffix) })
}
