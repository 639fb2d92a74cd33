package filetable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/datawarning"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/jsondecode"
	"github.com/millrace/millrace/io/jsonio"
	"github.com/millrace/millrace/io/tables/internal/service"
	"github.com/millrace/millrace/model"
)

// errNotObject also stands for a syntax error, which package jsonio then describes.
var errNotObject = errors.New("the row is not a JSON object; write each row as one, as in {\"n\": 1}")

type jsonFormat struct {
	path    string
	options jsonio.Options[struct{}]
	skips   bool
	columnNotations
}

func newJSON(t *script.Table, pattern string) *jsonFormat {
	layouts := []string{"auto", "lines", "array", "sequence"} // in the order of the constants
	_, dates := declaredNotations(t)
	return &jsonFormat{pattern, jsonio.Options[struct{}]{
		Layout:   jsonio.Layout(slices.Index(layouts, t.Choice("layout", layouts...))),
		Encoding: encoding(t), MaxRecordBytes: t.Int("max_record_bytes", 0), AllowNoFiles: t.Bool("allow_no_files"), Follow: follow(t),
	}, service.Skips(t), columnNotations{dates: dates}}
}

func (j *jsonFormat) files() *filesource.Files { return jsonio.Records(j.path, j.options).Files }

// columnOfKey returns the name of the column for a key, which may be empty.
func columnOfKey(key string) string {
	if key == "" {
		return "unnamed"
	}
	return key
}

func (j *jsonFormat) sample(ctx context.Context, f filesource.File, rows int, row *sample) error {
	input := jsonio.Records(j.path, j.options)
	return withFile(ctx, input.Files, f, func(in *filesource.Input) error {
		next, err := input.Open(ctx, in)
		for ; err == nil && rows > 0; rows-- {
			err = next(func(b []byte) (string, error) {
				if end, ok := jsondecode.Skip(b, 0); !ok || end < len(b) || b[0] != '{' {
					return "", errNotObject
				}
				row.row++
				for key, member := range value.Members(value.View(b)) {
					g := row.column(columnOfKey(key))
					g.addJSON(member, 0)
					g.addDateString(member)
				}
				return "", nil
			})
			if _, invalid := err.(*jsonio.RowError); invalid && j.skips {
				err = nil
			}
			if len(row.fields) > maxColumns {
				return fmt.Errorf("%s has more than %d keys; declare the columns that you need in CREATE TABLE", f.Path, maxColumns)
			}
		}
		if err == io.EOF || len(row.fields) > 0 { // the job reports a bad row, unless only the sample of a stream cut it off
			return nil
		}
		return err
	})
}

func (j *jsonFormat) source(r *reading) *filesource.Source[value.Row] {
	input := jsonio.Records(j.path, j.options)
	slots := map[string]int{}
	for _, c := range r.Columns {
		if _, joined := r.aliases[c.Name]; !joined {
			slots[c.Name] = -1
		}
	}
	for i, s := range r.slots {
		slots[s.Name] = i
	}
	open := func(ctx context.Context, in *filesource.Input) (*jsonDecoder, func() error, error) {
		next, err := input.Open(ctx, in)
		d := &jsonDecoder{rowBuilder: r.newBuilder(in.File.Path), slotsByKey: slots, seen: make([]bool, len(r.slots))}
		d.scanner = jsondecode.NewScanner(len(r.slots), d.resolve)
		d.scanner.ExtraDepth = 1 // the limit applies to each value
		d.cursor = in
		if err == nil {
			d.notations, err = j.ofSlots(r)
		}
		for i := 0; i < len(r.slots) && err == nil; i++ {
			d.seen[i], err = d.usePartition(i)
		}
		consume := d.consume
		return d, func() error { return next(consume) }, err
	}
	checkLayouts := input.Check
	input.Check = func(ctx context.Context, files []filesource.File) error {
		if err := checkLayouts(ctx, files); err != nil {
			return err
		}
		return r.checkKeys(datawarning.Mute(ctx), input.Files, files, open)
	}

	// Standard input cannot be checked in advance.
	checksAtEnd := input.Bounded() && !input.Repeats()
	return filesource.NewParallel(input.Files, true, r.numbering(input.Files, func(ctx context.Context, in *filesource.Input, rowsBefore int64) (filesource.Decoder[value.Row], error) {
		if err := r.checkDoubts(); err != nil {
			return nil, err
		}
		d, next, err := open(ctx, in)
		d.rowNumber = rowsBefore
		return d.skipping(func(max int, emit func(*value.Row, model.Timestamp)) error {
			for range max {
				err := next()
				if err == io.EOF && checksAtEnd && d.row != "" {
					return cmp.Or(r.missingKeyError(d.seen), err)
				} else if err != nil {
					return err
				}
				emit(&d.row, model.NoTimestamp)
			}
			return nil
		}), err
	}))
}

type jsonDecoder struct {
	*rowBuilder
	slotsByKey map[string]int // -1 for a column that is not needed
	scanner    *jsondecode.Scanner
	seen       []bool
	notations  []notation // by slot
}

// resolve returns the slot of a key. A key that is spelled like the column takes precedence.
func (d *jsonDecoder) resolve(key string) (jsondecode.Target, error) {
	key = columnOfKey(key)
	if slot, ok := d.slotsByKey[key]; ok {
		return jsondecode.Target{Slot: slot, IsExact: true}, nil
	}
	slot, err := d.slotOfOtherKey(key)
	return jsondecode.Target{Slot: slot}, err
}

// slotOfOtherKey returns the slot for a key that is not spelled like its column, or -1.
func (d *jsonDecoder) slotOfOtherKey(key string) (int, error) {
	column := d.columnOf(key)
	slot := -1
	if column >= 0 {
		slot = d.slotsByKey[d.Columns[column].Name]
	}
	if _, sampled := d.aliases[key]; sampled || !d.Inferred {
		return slot, nil
	}
	if column < 0 {
		return slot, d.extraColumnError(key, "the sample lacks that key", "set sample_rows to 0")
	}
	if slot >= 0 && !d.caseInsensitive && d.isUsed(d.slots[slot]) {
		return slot, tableErrorf("the sample lacks the key %.80q, which differs from column %s only in case; set case_sensitive to false to read it as that column, or to true to keep them apart", key, d.slots[slot].Name)
	}
	return slot, nil
}

// consume validates an object, and builds its row.
func (d *jsonDecoder) consume(b []byte) (field string, err error) {
	err = d.scanner.Scan(b)
	values := d.scanner.Values
	for i := range values {
		if values[i].End != 0 {
			d.seen[i] = true
		}
	}
	if err == jsondecode.ErrNotObject {
		return "", errNotObject
	} else if err != nil {
		return "", err
	}

	d.begin()
	for i := range values {
		at := &values[i]
		s := value.View(b[at.Start:at.End])
		t := &d.slots[i].Type
		if at.IsPlainString {
			if t.Kind != value.BigInt && d.setPlain(i, s[1:len(s)-1]) {
				continue
			}
		} else if t.Kind == value.BigInt && d.setPlain(i, s) {
			continue
		}

		v := d.absent[i]
		switch {
		case s == "":
		case s[0] != '"' || t.Kind.IsJSON():
			v, err = value.FromJSON(*t, s, d.Zone)
			if err == nil {
				err = d.checkNumber(i, s, v)
			}
		case d.Inferred && t.Kind <= value.Double:
			err = value.Error(fmt.Sprintf("%.80s is a string, and not a %v", s, t))
		case t.Kind == value.Text && t.Precision == 0:
			v = value.Value{S: value.Unquote(s)}
		case d.Inferred && d.notations[i] != standard && isMarker(value.Unquote(s)):
			v = value.Null
		default:
			v, err = d.notations[i].parse(*t, value.Unquote(s), d.Zone)
		}
		if err != nil || !d.set(i, v) {
			remedy := ""
			if err != nil && t.Kind.IsTime() && s[0] == '"' && needsDateOrder(value.Unquote(s)) {
				remedy = dateOrderRemedy
			}
			return d.slots[i].Name, d.invalid(i, err, remedy)
		}
	}
	return "", d.end()
}

func (j *jsonFormat) output(w *writing) encoder {
	if j.options.Layout > jsonio.Lines {
		w.Fail("layout", "JSON is written as lines; remove the option layout")
	}
	if w.Has("date_order") {
		w.Fail("date_order", "option date_order is only for reading; remove it")
	}
	keys := make([]string, len(w.Columns))
	for i, c := range w.Columns {
		keys[i] = "," + string(value.AppendQuoted(nil, c.Name)) + ":"
	}
	if w.files.Format = "JSON lines"; w.changeColumn == "" {
		keys[0] = "{" + keys[0][1:]
	} else {
		key := "{" + string(value.AppendQuoted(nil, w.changeColumn))
		w.files.Inserted, w.files.Deleted = key+`:"insert"`, key+`:"delete"`
	}
	return func(dst []byte, row value.Row) []byte {
		for i, key := range keys {
			dst = value.AppendJSON(append(dst, key...), w.Columns[i].Type, row.Get(i), w.Zone)
		}
		return append(dst, "}\n"...)
	}
}
