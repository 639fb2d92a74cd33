package filetable

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/charset"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/io/internal/hive"
)

const (
	defaultSampleRows, sampledFiles = 20480, 32
	// A JSON object with more keys is probably a map, and is jsonb like a value that is nested more deeply.
	maxStructFields, maxDepth = 200, 16
	maxColumns                = 10_000
)

// A sample holds the results of inference for one table. It is empty for a table that declares its columns.
type sample struct {
	guess // of the row type
	// format has the dialect that was detected.
	format format
	// files is the number of files with data. file and row count the files, and the rows or headers, sampled so far.
	files, file, row int
	spellings        map[string]*spellings // by name in lower case
	// doubt, if set, describes an uncertain guess of the dialect. A query must not read the table.
	doubt      error
	givenTypes map[string]value.Type // by the option types
}

// infer samples a table, and returns its columns.
func infer(ctx context.Context, t *script.Table, pattern string) (row *sample, columns []value.Field, err error) {
	var f format
	rows, name := t.Int("sample_rows", defaultSampleRows), formatName(t)
	if rows < 0 {
		t.Fail("sample_rows", "option sample_rows must be positive, or 0 for all rows")
	}
	all := &filesource.Files{Name: script.FileConnector, Pattern: pattern, Options: filesource.Options{AllowNoFiles: t.Bool("allow_no_files")}}
	if name != "" {
		f = newFormat(t, name, pattern)
		all = f.files()
	}
	found, err := filesource.Sample(ctx, all, rows)
	if err != nil {
		return nil, nil, err
	}
	found = slices.DeleteFunc(found, func(f filesource.File) bool { return f.Size == 0 })
	if name == "" && len(found) > 0 {
		if name, err = formatOfContent(ctx, all, found); err != nil {
			return nil, nil, err
		}
		f = newFormat(t, name, pattern)
	}
	row = &sample{format: f, files: len(found), spellings: map[string]*spellings{}}
	sampled := found
	if rows > 0 && len(found) > sampledFiles && !t.Bool("union_by_name") {
		sampled = make([]filesource.File, sampledFiles)
		for i := range sampled {
			sampled[i] = found[i*(len(found)-1)/(sampledFiles-1)]
		}
	}
	if rows = (rows + len(sampled) - 1) / max(len(sampled), 1); t.Int("sample_rows", 1) == 0 {
		rows = math.MaxInt
	}
	for _, file := range sampled {
		row.file++
		if err := f.sample(ctx, file, rows, row); err != nil {
			return nil, nil, err
		}
	}
	if len(row.fields) == 0 {
		return nil, nil, fmt.Errorf("%s has no data from which to infer the columns; declare them in CREATE TABLE", all)
	}
	stored := len(row.fields)
	for _, file := range found {
		for _, partition := range slices.Backward(hive.PartitionsOf(file.Path)) {
			if !slices.ContainsFunc(row.fields[:stored], func(g *guess) bool { return strings.EqualFold(g.name, partition.Name) }) {
				text, _ := partition.Value() // reading reports the error
				row.field(partition.Name).add(kindOfText(text))
			}
		}
	}
	return row, row.columns(t), nil
}

// columns returns the sampled columns. The option types takes precedence over a stored type, and that over the sample.
func (s *sample) columns(t *script.Table) (columns []value.Field) {
	s.givenTypes = s.parseTypes(t)
	fixed := map[string]value.Type{}
	maps.Copy(fixed, t.StoredTypes)
	if t.Bool("all_text") {
		for _, g := range s.fields {
			fixed[g.name] = value.Text.Type()
		}
	}
	maps.Copy(fixed, s.givenTypes)
	for _, g := range s.fields {
		if typ, ok := fixed[g.name]; ok {
			g.kind = typ.Kind
		}
	}

	// Earlier releases knew only the standard notation and no markers, so their jobs keep the kinds of that reading.
	keepsKind := func(name string) bool {
		_, isFixed := fixed[name]
		return isFixed || t.LacksStoredTypes
	}
	var decisions map[string]decision
	switch f := s.format.(type) {
	case *csvFormat:
		f.resolve(s.fields, keepsKind)
		decisions = f.inferred
	case *jsonFormat:
		f.resolve(slices.DeleteFunc(slices.Clone(s.fields), func(g *guess) bool { return !g.hasDateStrings() }), keepsKind)
		decisions = f.inferred
	}

	csv, _ := s.format.(*csvFormat)
	for _, g := range s.fields {
		typ, isFixed := fixed[g.name]
		if csv != nil && !isFixed {
			csv.questionMixture(g)
		}
		if decisions[g.name].question != "" {
			t.Undecided = append(t.Undecided, g.name)
		}
		if !isFixed {
			typ = g.result()
		}
		columns = append(columns, value.Field{Name: g.name, Type: typ})
	}
	return columns
}

// parseTypes returns the types of the option types, such as 'code text, price numeric', by column.
func (s *sample) parseTypes(t *script.Table) map[string]value.Type {
	types := map[string]value.Type{}
	for rest := strings.TrimSpace(t.Text("types", "")); rest != ""; {
		// A name may have spaces and commas, so the longest one that fits is meant.
		column := ""
		for _, g := range s.fields {
			if name := rest[:min(len(g.name)+1, len(rest))]; strings.EqualFold(name, g.name+" ") && (len(g.name) > len(column) || name == g.name+" " && len(g.name) == len(column)) {
				column = g.name
			}
		}
		name, next, _ := strings.Cut(rest[len(column):], ",")
		typ, ok := script.ParseTypeName(strings.ToLower(strings.TrimSpace(name)))
		if column == "" || !ok {
			t.Fail("types", "%.40q in option types is not a column followed by a type; write them as DESCRIBE does, as in 'code text, price numeric'", rest)
		}
		types[column] = typ
		rest = strings.TrimSpace(next)
	}
	return types
}

func formatOfContent(ctx context.Context, all *filesource.Files, found []filesource.File) (name string, err error) {
	f := found[max(0, slices.IndexFunc(found, func(f filesource.File) bool { return formatsOfNames[extensionOf(f.Path)] != "" }))]
	if name = formatsOfNames[extensionOf(f.Path)]; name != "" {
		return name, nil
	}
	err = withFile(ctx, all, f, func(in *filesource.Input) error {
		head, err := in.NextLine()
		for err == nil && len(bytes.TrimSpace(head)) == 0 {
			head, err = in.NextLine()
		}
		if _, long := errors.AsType[*filesource.TooLongError](err); long {
			head, err = in.Raw(), nil
		}
		_, bom := charset.OfHead(head)
		switch text := strings.Join(strings.Fields(string(head[bom:min(len(head), 256)])), "") + "\n"; {
		case strings.HasPrefix(text, "PAR1\x15"):
			name = "parquet"
		case slices.Contains([]string{`{"`, "{}", "{\n", "[{", "[]", "[\n"}, text[:min(len(text), 2)]):
			name = "json"
		default:
			name = "csv"
		}
		if err == io.EOF {
			return nil
		}
		return err
	})
	return name, err
}

func extensionOf(path string) string {
	_, extension, _ := splitName(path)
	return strings.ToLower(extension)
}

// A guess is the narrowest type of the values that have been sampled.
type guess struct {
	name string
	kind value.Kind // Unknown if all are NULL
	// quoted is set if a value was a JSON string. A mixture of such values and others is jsonb, and not text.
	quoted, unquoted bool
	fields           []*guess // of a struct or row, or the element of an array
	byName           map[string]*guess
	spellings        *spellings // of a column
	mixture          mixture    // of a CSV column
	readings         readings   // of a CSV column, or of the strings in a JSON column
}

func (g *guess) field(name string) *guess {
	if g.byName[name] == nil {
		if name = strings.Clone(name); g.byName == nil {
			g.byName = map[string]*guess{}
		}
		g.byName[name] = &guess{name: name}
		g.fields = append(g.fields, g.byName[name])
	}
	return g.byName[name]
}

func (g *guess) add(k value.Kind) {
	switch {
	case k == g.kind, k == value.Unknown:
	case g.kind == value.Unknown:
		g.kind = k
	case k.IsNumber() && g.kind.IsNumber():
		if g.kind = max(g.kind, k); g.kind == value.Real { // which cannot hold the other type
			g.kind = value.Double
		}
	case k.IsTime() && g.kind.IsTime():
		g.kind = max(g.kind, k)
	case k.IsJSON() || g.kind.IsJSON() || g.quoted && g.unquoted || g.unquoted && k != value.Text:
		g.kind = value.JSON
	default:
		g.kind = value.Text
	}
}

// addCell adds a CSV cell, which may stand for NULL if readsMarkers is set.
func (g *guess) addCell(cell string, readsMarkers bool) {
	k := kindOfText(cell)
	g.add(k)
	g.mixture.add(cell, k)
	if k != value.Text || !readsMarkers || !isMarker(cell) {
		g.readings.add(cell, k)
	}
}

// addDateString adds a valid JSON value of a column to its readings. A string is never read as a number.
func (g *guess) addDateString(s string) {
	r := &g.readings
	mayBeDate := r.kinds[dayFirst] != value.Text || r.kinds[monthFirst] != value.Text || r.kinds[yearFirst] != value.Text
	if s[0] != '"' || !mayBeDate {
		return
	}
	text := value.Unquote(s)
	if isMarker(text) {
		return
	}
	_, _, k := value.ParseTime(text)
	r.kinds[decimalPoint] = value.Text
	r.kinds[decimalComma] = value.Text
	r.add(text, cmp.Or(k, value.Text))
}

// hasDateStrings reports whether a JSON column has only strings, and some need a notation to be dates.
func (g *guess) hasDateStrings() bool {
	r := &g.readings
	return !g.unquoted && g.fields == nil && g.kind != value.JSON && r.kinds[standard] == value.Text
}

// addJSON adds a valid JSON value.
func (g *guess) addJSON(s string, depth int) {
	switch c := s[0]; {
	case c == 'n', g.kind == value.JSON:
	case c == '"':
		_, _, k := value.ParseTime(s[1 : len(s)-1])
		if g.quoted = true; k == value.Unknown {
			k = value.Text
		}
		g.add(k)
	case c != '{' && c != '[':
		g.unquoted = true
		if k := kindOfText(s); k != value.Text {
			g.add(k)
		} else { // too large for double precision
			g.add(value.Numeric)
		}
	case depth == maxDepth:
		g.add(value.JSON)
	default:
		if c == '[' {
			g.add(value.Array)
		} else {
			g.add(value.Struct)
		}
		for key, member := range value.Members(s) {
			if g.field(key).addJSON(member, depth+1); len(g.fields) > maxStructFields {
				g.kind = value.JSON
				return
			}
		}
	}
}

func (g *guess) result() value.Type {
	t := g.kind.Type()
	switch {
	case g.kind == value.Unknown:
		t.Kind = value.Text
	case g.kind <= value.JSON:
	case len(g.fields) == 0:
		t.Kind = value.JSON
	default:
		for _, f := range g.fields {
			t.Fields = append(t.Fields, value.Field{Name: f.name, Type: f.result()})
		}
	}
	return t
}

// kindOfText returns the narrowest kind that loses nothing of a cell, or Unknown if the cell is empty.
func kindOfText(cell string) value.Kind {
	s := strings.Trim(cell, " \t")
	switch _, _, form := value.ParseTime(s); {
	case cell == "":
		return value.Unknown
	case form != value.Unknown:
		return form
	case strings.EqualFold(s, "true"), strings.EqualFold(s, "false"):
		return value.Bool
	case s == "NaN", s == "nan", slices.Contains([]string{"inf", "Inf", "Infinity"}, strings.TrimPrefix(s, "-")):
		return value.Double
	case s == "", isCode(s), strings.TrimLeft(s, "0123456789.eE+-") != "":
		return value.Text
	}
	if _, err := strconv.ParseInt(s, 10, 64); err == nil {
		return value.BigInt
	}
	k := value.Numeric
	if strings.ContainsAny(s, "eE") {
		k = value.Double
	}
	if _, err := value.ParseInput(k.Type(), s, nil); err != nil {
		return value.Text
	}
	return k
}

// isCode reports whether s starts like a postal code or telephone number, whose first character a number would lose.
func isCode(s string) bool {
	return len(s) > 1 && (s[0] == '0' && s[1]-'0' <= 9 || s[0] == '+' && !strings.Contains(s, "."))
}
