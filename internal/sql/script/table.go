package script

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
	"unsafe"

	"github.com/millrace/millrace/internal/resolved"
	"github.com/millrace/millrace/internal/sql/expr"
	"github.com/millrace/millrace/internal/sql/logical"
	"github.com/millrace/millrace/internal/sql/naming"
	"github.com/millrace/millrace/internal/sql/plan"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/lists"
	"github.com/millrace/millrace/model"
)

// A declaredTable is a table of a connector, with its generated columns.
type declaredTable struct {
	*Table
	connector *Connector
	// columns has the stored columns, and then one for each generated expression.
	columns   []*expr.Column
	generated []*expr.Expr
	eventTime int // the index in columns, or -1
	written   bool
	omitted   []string // see [Output]
	isRead    bool
	// schema has the inferred columns if the job stores them, and is otherwise nil.
	schema schema
	// sampled has the columns that the connector has inferred from a sample, or is nil.
	sampled *resolved.Schema
	// storage is nil unless the connector stores the rows.
	storage *storage
	queried *plan.Table
}

func (s *Session) newTable(pos syntax.Pos, name, connector string, options []syntax.Option) *declaredTable {
	t := &declaredTable{Table: &Table{Name: name, Zone: s.Zone, options: map[string]option{}}, connector: s.Connectors[connector], eventTime: -1}
	if t.connector == nil {
		pos.Fail("this program has no connector %q%s", connector, syntax.Suggest(connector, slices.Sorted(maps.Keys(s.Connectors))))
	}
	known := slices.Concat(t.connector.Options, t.connector.Secrets, []string{"connector"})
	for _, o := range options {
		name := strings.ToLower(o.Name.Text)
		if !slices.Contains(known, name) {
			o.Name.Fail("connector %s has no option %s%s", connector, name, syntax.Suggest(name, known))
		} else if t.Has(name) {
			o.Name.Fail("option %s is given twice; remove one", name)
		}
		t.options[name] = option{o.Name.Pos, s.optionText(o, slices.Contains(t.connector.Secrets, name))}
	}
	t.options["connector"] = option{pos, connector}
	t.IsScripted = s.isScripted
	return t
}

func (t *declaredTable) infer(pos syntax.Pos) { pos.Check(t.tryInfer(pos)) }

// tryInfer is like infer, but returns the connector's error.
func (t *declaredTable) tryInfer(pos syntax.Pos) error {
	if t.connector.Infer == nil {
		pos.Fail("connector %s cannot infer the columns of %s; list them with their types", t.connector.Name, t.Name)
	}
	if t.IsScripted && t.infersFromServer() {
		pos.Fail("table %s takes its columns from a server, which a test does not contact; list them in the option streamtest.ServerColumns", t.Name)
	}
	columns, err := t.connector.Infer(t.Table)
	if err != nil {
		return err
	}
	t.Columns, t.NotNull, t.Inferred = columns, make([]bool, len(columns)), true
	if t.connector.StoresSchema {
		t.schema = schemaOf(t.Table)
	}
	return nil
}

func (t *declaredTable) defineColumns() {
	for _, f := range t.Columns {
		t.columns = append(t.columns, &expr.Column{Name: f.Name, Type: f.Type, Origin: f.Name})
	}
}

// indexOf returns the index of the named column.
func indexOf(columns []*expr.Column, name syntax.Name) int {
	var names []string
	for _, c := range columns {
		names = append(names, c.Name)
	}
	i := slices.Index(names, name.Text)
	if i < 0 {
		if i = slices.IndexFunc(names, name.Matches); i < 0 {
			name.Fail("column %s does not exist%s", syntax.Quote(name.Text), syntax.Suggest(name.Text, names))
		}
	}
	return i
}

// connectorOf returns the option connector, or "".
func (s *Session) connectorOf(c *syntax.CreateTable) (connector string, pos syntax.Pos) {
	for _, o := range c.Options {
		if strings.EqualFold(o.Name.Text, "connector") {
			connector, pos = s.optionText(o, false), o.Name.Pos
		}
	}
	return connector, pos
}

func (s *Session) createTable(c *syntax.CreateTable) {
	connector, pos := s.connectorOf(c)
	if connector == "" {
		c.Name.Fail("the table needs a connector, as in WITH (connector = 'file', path = 'orders.csv')")
	}
	if connector == rejectedConnector {
		s.createRejectedTable(c)
		return
	}
	t := s.newTable(pos, c.Name.Text, connector, c.Options)
	for i, def := range c.Columns {
		if slices.ContainsFunc(c.Columns[:i], func(o syntax.ColumnDef) bool { return o.Name.Text == def.Name.Text }) {
			def.Name.Fail("column %s is declared twice", def.Name.Text)
		} else if def.Generated == nil {
			t.Columns, t.NotNull = append(t.Columns, value.Field{Name: def.Name.Text, Type: expr.TypeOf(def.Type)}), append(t.NotNull, def.NotNull)
		} else if def.NotNull {
			def.Name.Fail("NOT NULL is not supported for a generated column")
		}
	}
	if chosen := s.schemas[t.Name]; t.Columns == nil && chosen != nil {
		t.setSchema(chosen)
	} else if t.Columns == nil {
		s.inferSampled(t, c.Name.Pos)
	}
	t.defineColumns()
	t.defineMetadata(c.Columns)
	if c.PrimaryKey != nil { // it replaces an inferred one
		t.Key = lists.Map(c.PrimaryKey, func(name syntax.Name) int { return indexOf(t.columns, name) })
	}
	for _, i := range t.Key {
		t.NotNull[i] = true
		t.rejectCaseInsensitive(i)
	}
	for _, def := range c.Columns {
		if def.Generated != nil {
			e := s.Typed(s.Scalar(def.Generated, t.columns[:len(t.Columns)], "a generated column"))
			t.generated, t.columns = append(t.generated, e), append(t.columns, &expr.Column{Name: def.Name.Text, Type: e.Type})
		}
	}
	if t.Key != nil {
		signature := []string{fmt.Sprint(t.Key, t.Columns, t.Zone)}
		for _, e := range t.generated {
			signature = append(signature, e.Canonical())
		}
		for _, m := range t.Metadata {
			signature = append(signature, fmt.Sprint("metadata ", m.Column, m.Name))
		}
		t.signature = naming.Digest(signature...)
		t.storage = s.storages[t.Name]
		if t.storage != nil {
			t.signature = t.storage.signature(t.Table)
		}
	}
	if c.Watermark != nil {
		s.defineWatermark(t, c)
	}
	s.tables[t.Name] = t
	t.queried = t.planned(true)
	s.AddTable(c.Name.Pos, t.queried)
}

func (s *Session) defineWatermark(t *declaredTable, c *syntax.CreateTable) {
	t.eventTime = indexOf(t.columns, c.EventTime)
	column, e := t.columns[t.eventTime], s.Scalar(c.Watermark, t.columns, "WATERMARK")
	if k := column.Type.Kind; k != value.Timestamp && k != value.TimestampTZ {
		c.EventTime.Fail("the event time must be a timestamp, not %v; add a generated column, as in at AS to_timestamp(seconds)", column.Type)
	}
	if e.Operation() == "-" && len(e.Args) == 2 && e.Args[1].IsConst() && e.Args[1].Type.Kind == value.Interval {
		if delay := e.Args[1].Value; delay != (value.Value{}) {
			e.Check(value.Try(func() { t.Delay = time.Duration(expr.Length(delay)) * time.Microsecond }))
		}
		e = e.Args[0]
	}
	if e.Column != column {
		c.Watermark.Fail("write the watermark as %s - INTERVAL '5' SECOND, with the delay by which rows can be out of order", syntax.Quote(column.Name))
	}
	t.HasLocalEventTime = column.Type.Kind == value.Timestamp
	for _, m := range t.Metadata {
		if m.Column == t.eventTime {
			t.EventTimeMetadata = m.Name
		}
	}
	t.EventTime = func(columns []expr.Eval) expr.Eval {
		at := t.evals(columns)[t.eventTime]
		return func(p unsafe.Pointer) value.Value {
			v := at(p)
			if v.Null {
				value.Fail("the event time %s is NULL; correct the row, or use coalesce in a generated column", column.Name)
			}
			return v
		}
	}
}

// evals returns the functions of all columns, given those of the stored ones.
func (t *declaredTable) evals(stored []expr.Eval) []expr.Eval {
	all := slices.Clip(stored)
	for _, e := range t.generated {
		all = append(all, e.Compile(func(ref *expr.Expr) expr.Eval { return stored[slices.Index(t.columns, ref.Column)] }))
	}
	return all
}

// planned returns the table as queries read it.
func (t *declaredTable) planned(shared bool) *plan.Table {
	table := &plan.Table{Name: t.Name, Key: t.Key, Shared: shared, Signature: t.signature}
	t.asQueried = table
	for _, c := range t.columns {
		table.Columns = append(table.Columns, value.Field{Name: c.Name, Type: c.Type})
	}
	table.Decodes = t.storage == nil || !t.Inferred
	table.Repeats = t.connector.Name == FileConnector && !isStandardInput(t.Text("path", ""))
	if table.Repeats && strings.EqualFold(t.Text("on_error", ""), "skip") { // each read would count and collect the same rows
		table.Repeats = false
	}
	t.addImplicitColumns(table)
	table.Generated = map[string]string{}
	for i, e := range t.generated {
		table.Generated[t.columns[len(t.Columns)+i].Name] = e.Canonical()
	}
	for _, m := range t.Metadata {
		table.Generated[t.Columns[m.Column].Name] = "metadata " + m.Name
	}
	if t.eventTime >= 0 {
		table.EventTime = t.columns[t.eventTime].Name
	}
	t.Used = make([]bool, len(t.Columns))
	t.Interpreted = make([]bool, len(t.Columns))
	table.OnStar = func() { t.IsExpanded = true }
	table.OnUse = func(needed, interpreted []bool) {
		t.isRead = true
		if t.eventTime >= 0 { // the source itself evaluates it
			needed[t.eventTime] = true
			interpreted[t.eventTime] = true
		}

		// A generated column interprets its arguments, even if it is only copied.
		copy(interpreted[len(t.Columns):], needed[len(t.Columns):])
		for i, isInterpreted := range t.neededStored(interpreted) {
			t.Interpreted[i] = t.Interpreted[i] || isInterpreted || slices.Contains(t.Key, i)
		}
		for i, isNeeded := range t.neededStored(needed) {
			t.Used[i] = t.Used[i] || isNeeded || slices.Contains(t.Key, i)
			if isNeeded {
				t.rejectCaseInsensitive(i)
			}
		}
		t.checkStorage()
	}
	table.Open = func(p *model.Pipeline, use plan.Use) (plan.Input, error) {
		if t.connector.Read == nil {
			return plan.Input{}, fmt.Errorf("connector %s cannot read; use %s only in INSERT INTO", t.connector.Name, t.Name)
		}
		if t.storage != nil {
			return t.readStored(p, use.Name)
		}
		t.InOrder = use.InOrder
		t.CollectsRejected = use.CollectsRejected
		t.AcceptsBatches = use.AcceptsBatches
		t.Ranges = use.Ranges
		t.Gate = use.Gate
		input, err := t.connector.Read(p, t.Table, use.Name, t.neededStored(use.Needed))
		if err != nil {
			return input, err
		}
		t.attachSchema(p)

		// The table stores an invalid value as it is, but a generated column must not take it for NULL.
		arguments := input.Columns
		if input.MayHaveInvalid {
			arguments = plan.RejectingInvalid(arguments, t.Columns)
		}
		input.Columns = slices.Concat(input.Columns, t.evals(arguments)[len(arguments):])
		return input, nil
	}
	if t.connector.Reload != nil {
		table.Reload = t.reload
	}
	if t.connector.LooksUpByKey != nil && t.connector.LooksUpByKey(t.Table) {
		table.QueryByKey = t.queryByKey
		table.QueryableColumns = len(t.Columns)
	}
	if t.connector.Measure != nil && !t.IsScripted {
		table.Measure = sync.OnceValue(func() *plan.Statistics { return t.connector.Measure(t.Table) })
	}
	return table
}

// isStandardInput reports whether a path names standard input, which can be read only once.
func isStandardInput(path string) bool { return path == "-" || path == "/dev/stdin" }

// neededStored marks the stored columns that are needed themselves, or by a generated column that is.
func (t *declaredTable) neededStored(needed []bool) []bool {
	stored := slices.Clone(needed[:len(t.Columns)])
	for i, e := range t.generated {
		if !needed[len(stored)+i] {
			continue
		}
		for c := range logical.UsedBy(e) {
			stored[slices.Index(t.columns, c)] = true
		}
	}
	return stored
}

// addImplicitColumns adds those of the connector's implicit columns whose names the table does not have.
func (t *declaredTable) addImplicitColumns(table *plan.Table) {
	if t.connector.Implicit == nil || t.Key != nil {
		return
	}
	columns, ordered := t.connector.Implicit(t.Table)
	table.Ordered = ordered
	for _, c := range columns {
		if !slices.ContainsFunc(table.Columns, func(own value.Field) bool { return strings.EqualFold(own.Name, c.Name) }) {
			table.Columns = append(table.Columns, c)
			table.Implicit++
		}
	}
}

func (t *declaredTable) reload(p *model.Pipeline, name string) (model.PCollection[[]value.Row], []expr.Eval) {
	loads := t.connector.Reload(p, t.Table, name)
	t.attachSchema(p)
	return loads, t.rowEvals()
}

func (t *declaredTable) queryByKey(columns []int) plan.KeyQuery {
	query := t.connector.QueryByKey(t.Table, columns)
	query.Columns = t.rowEvals()
	describe := query.Describe
	query.Describe = func(p *model.Pipeline, n *model.Node) {
		describe(p, n)
		t.attachSchema(p)
	}
	return query
}

// rowEvals returns the function for each column, given a pointer to a row of the stored ones.
func (t *declaredTable) rowEvals() []expr.Eval {
	stored := make([]expr.Eval, len(t.Columns))
	for i, c := range t.Columns {
		stored[i] = plan.RowColumn(0, i, c.Type.Kind)
	}
	return t.evals(stored)
}

// file resolves a quoted path, or a function such as read_csv.
func (s *Session) file(from *syntax.Table) (logical.Table, error) {
	path := from.Name.Text
	format, isReader := strings.CutPrefix(from.Function, "read_")
	switch {
	case !from.IsPath && !isReader, s.Connectors[FileConnector] == nil:
		return nil, nil
	case isReader && (len(from.Args) != 1 || from.Args[0].Kind != syntax.String):
		return nil, fmt.Errorf("write %s('path'), optionally followed by options such as delimiter => ';'", from.Function)
	case isReader:
		path = from.Args[0].Text
	}
	t := s.newTable(from.Pos, path, FileConnector, from.Options)
	if t.options["path"] = (option{from.Pos, path}); isReader {
		t.options["format"] = option{from.Pos, strings.TrimSuffix(format, "_auto")}
	}
	key := fmt.Sprint(t.Zone)
	for _, name := range slices.Sorted(maps.Keys(t.options)) {
		key += fmt.Sprintf(" %s=%q", name, t.options[name].text)
	}
	if s.files[key] == nil {
		s.inferSampled(t, from.Pos)
		t.defineColumns()
		s.files[key] = t.planned(isStandardInput(path))
	}
	return s.files[key], nil
}
