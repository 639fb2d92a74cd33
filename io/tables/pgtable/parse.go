package pgtable

import (
	"database/sql"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

type parseFunc = func(texts [][]byte) (key, row string, ok bool)

// parseInSource makes the source that c derives from parse its rows with a rowParser.
func parseInSource(format rowFormat, c *model.Collection) {
	if c == nil {
		return
	}
	source := sourceOf(c).(interface{ ParseRowsWith(func() parseFunc) })
	source.ParseRowsWith(func() parseFunc { return newRowParser(format).parse })
}

// sourceOf returns the source of package pgio that c derives from.
func sourceOf(c *model.Collection) any {
	return scripted.SourceOf(c).Spec.(interface{ Reads() any }).Reads()
}

// maxScratchBytes bounds the buffer that a parser keeps between rows.
const maxScratchBytes = 64 << 10

// A rowParser converts the server's texts to a key and a row in one pass. For values in their usual spellings, it
// allocates only those two results.
//
// Invariant: if it accepts a row, [rowFormat.convert] has the same results, whichever columns the queries use. It
// declines every row that has an invalid or rounded value, so that convert alone decides on errors.
type rowParser struct {
	format  rowFormat
	columns []columnParser
	scratch []byte
}

type columnParser struct {
	typ     value.Type
	notNull bool
	// alone is a table with only this column. The column counts as used, because that has the strictest checks.
	alone *script.Table
}

func newRowParser(format rowFormat) *rowParser {
	p := &rowParser{format: format}
	for i, c := range format.Columns {
		alone := &script.Table{Columns: []value.Field{c}, NotNull: []bool{false}, Used: []bool{true}, Inferred: format.Inferred, Zone: format.Zone}
		p.columns = append(p.columns, columnParser{typ: c.Type, notNull: format.NotNull[i], alone: alone})
	}
	return p
}

// parse takes the text of each column, or nil for NULL.
func (p *rowParser) parse(texts [][]byte) (key, row string, ok bool) {
	// A panic, as from value.Fail, would end the process here. It declines the row instead, so that convert repeats it
	// inside a transform, which reports it as the job's error.
	defer func() { _ = recover() }()

	b := value.StartRow(p.scratch[:0], len(p.columns))
	for i, text := range texts {
		c := &p.columns[i]
		if text == nil {
			if c.notNull {
				return "", "", false
			}
			continue
		}
		v, isValid := service.ParseUsual(&c.typ, value.View(text))
		if !isValid {
			v, isValid = c.parseAny(text)
		}
		if !isValid {
			return "", "", false
		}
		b = value.Set(b, 0, i, c.typ.Kind, v)
	}
	row = string(b)

	b = p.format.buildKey(b, value.Row(row).Get)
	if cap(b) <= maxScratchBytes {
		p.scratch = b
	}
	return string(b), row, true
}

// parseAny applies the general conversion to one value, so that a column such as jsonb does not slow down the others.
func (c *columnParser) parseAny(text []byte) (value.Value, bool) {
	// The text is copied, because the conversion may retain a part, such as the name of a time zone.
	texts := []sql.NullString{{String: string(text), Valid: true}}
	if service.CheckNumbers(c.alone, texts, c.alone.Inferred) != nil {
		return value.Null, false
	}
	v, err := service.FromText(c.alone, 0, texts[0])
	return v, err == nil
}
