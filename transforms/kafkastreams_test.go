package transforms_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/streamtest"
	"github.com/millrace/millrace/transforms"
)

// TestJoinsMatchKafkaStreams runs the scripts that Apache Kafka uses to test Kafka Streams joins. For each record, the
// tables in testdata/kafkastreams list the Kafka Streams output, the Millrace output, and the reason for any
// difference. With -rewrite, the test fills in the Millrace column.
//
// A result has its input record's timestamp unless "@" specifies another. Timestamps are omitted for table results. In
// a "tables" test, if a row changes several times in one step, only the last change is compared.
//
//	streams join=NAME within=D [behind=D]  joins two streams. The watermark may follow the records at a distance
//	lookup join=NAME                       joins a stream with a table. Each result is in the row of the stream's record
//	tables join=(NAME, NAME)               joins the left table with the right one, and the result with the right one again
//	references join=NAME                   joins two tables by a key that is in the left value, after ">"
func TestJoinsMatchKafkaStreams(t *testing.T) {
	datadriven.RunTest(t, "testdata/kafkastreams", func(t *testing.T, d *datadriven.TestData) string {
		table := parseComparisonTable(t, d.Expected)
		for _, tasks := range []int{1, 3} {
			before := table.ours()
			table.run(t, d, streamtest.Parallelism(tasks))
			if after := table.ours(); tasks > 1 && after != before {
				t.Errorf("%s: output with %d tasks:\n%s\nand with one:\n%s", d.Pos, tasks, after, before)
			}
		}
		table.check(t, d.Pos)
		return table.String()
	})
}

// A record uses "" for Kafka's null value. In a table, such a record deletes the row with its key.
type record = model.KV[string, string]

func hasValue(r record) bool { return r.Value != "" }

// kTable returns the equivalent of a Kafka Streams KTable.
func kTable(c model.PCollection[record]) model.PCollection[record] {
	return transforms.UpsertTable(transforms.Map(c, func(r record) model.KV[string, *string] {
		if !hasValue(r) {
			return model.KV[string, *string]{Key: r.Key}
		}
		return model.KVOf(r.Key, &r.Value)
	}), time.Hour)
}

// joinWithDash concatenates two values with a dash, as Kafka's test scripts do.
func joinWithDash(a, b string) string { return orNull(a) + "-" + orNull(b) }

func orNull(s string) string {
	if s == "" {
		return "null"
	}
	return s
}

// joinAsKafka applies the join that d specifies and returns the results as text. If the result is a table, they are
// keyed by row key.
func joinAsKafka(t *testing.T, d *datadriven.TestData, left, right model.PCollection[record]) model.PCollection[record] {
	var names []string
	for _, arg := range d.CmdArgs {
		if arg.Key == "join" {
			names = arg.Vals
		}
	}
	switch d.Cmd {
	case "streams":
		reach := durationArg(t, d, "within")
		joined := joinStreams(names[0], transforms.Filter(left, hasValue), transforms.Filter(right, hasValue), transforms.Within{Before: reach, After: reach})
		return transforms.Map(joined, func(text string) record { return model.KVOf("", text) })
	case "lookup":
		found := transforms.JoinAsOf(transforms.Filter(left, hasValue), right, func(_, a, b string, _ bool) record { return model.KVOf(b, joinWithDash(a, b)) })
		if names[0] == "JoinAsOf+Filter" {
			found = transforms.Filter(found, func(r record) bool { return r.Key != "" })
		}
		return found
	case "tables":
		l, r := kTable(left), kTable(right)
		for _, transform := range names {
			l = joinTables(transform, l, r)
		}
		return transforms.Map(transforms.Changes(l), func(c transforms.Change[record]) record {
			if c.Kind == transforms.Delete {
				return model.KVOf(c.Old.Key, "gone")
			}
			return c.New
		})
	case "references":
		l, r := kTable(left), kTable(right)
		return transforms.Map(transforms.Changes(joinReferences(names[0], l, r)), func(c transforms.Change[record]) record {
			if c.Kind == transforms.Delete {
				return model.KVOf(c.Old.Key, c.Old.Key+" gone")
			}
			return model.KVOf(c.New.Key, c.New.Key+":"+c.New.Value)
		})
	}
	t.Fatalf("%s: no such join: %s", d.Pos, d.Cmd)
	panic("unreachable")
}

func joinStreams(transform string, l, r model.PCollection[record], within transforms.Within) model.PCollection[string] {
	inner := func(_, a, b string) string { return joinWithDash(a, b) }
	switch transform {
	case "JoinWithin":
		return transforms.JoinWithin(l, r, within, inner)
	case "itself":
		return transforms.JoinWithin(l, l, within, inner)
	case "twice":
		pairs := transforms.JoinWithin(l, r, within, func(k, a, b string) record { return model.KVOf(k, joinWithDash(a, b)) })
		return transforms.JoinWithin(pairs, r, within, inner)
	case "LeftJoinWithin":
		return transforms.LeftJoinWithin(l, r, within, func(_, a, b string, _ bool) string { return joinWithDash(a, b) })
	}
	return transforms.FullJoinWithin(l, r, within, func(_, a, b string, _, _ bool) string { return joinWithDash(a, b) })
}

func joinTables(transform string, l, r model.PCollection[record]) model.PCollection[record] {
	switch transform {
	case "Join":
		return transforms.Join(l, r, func(k, a, b string) record { return model.KVOf(k, joinWithDash(a, b)) })
	case "LeftJoin":
		return transforms.LeftJoin(l, r, func(k, a, b string, _ bool) record { return model.KVOf(k, joinWithDash(a, b)) })
	}
	return transforms.FullJoin(l, r, func(k, a, b string, _, _ bool) record { return model.KVOf(k, joinWithDash(a, b)) })
}

// joinReferences joins each left row with the right row that its value refers to.
func joinReferences(transform string, l, r model.PCollection[record]) model.PCollection[record] {
	reference := func(_, value string) string {
		_, to, _ := strings.Cut(value, ">")
		return to
	}
	if transform == "JoinByForeignKey" {
		return transforms.JoinByForeignKey(l, r, reference, func(_, a, b string) string { return joinWithDash(a, b) })
	}
	return transforms.LeftJoinByForeignKey(l, r, reference, func(_, a, b string, _ bool) string { return joinWithDash(a, b) })
}

func durationArg(t *testing.T, d *datadriven.TestData, name string) time.Duration {
	var s string
	if !d.MaybeScanArgs(t, name, &s) {
		return 0
	}
	v, err := time.ParseDuration(s)
	if err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
	return v
}

// A comparisonTable holds a script and its results in Kafka Streams and in Millrace, side by side.
type comparisonTable struct {
	head []string
	rows []comparisonRow
}

// A comparisonRow represents a record on one of the inputs, or the end of both inputs.
type comparisonRow struct {
	cells []string // the parsed columns; the last two hold Millrace's result and why it differs
	at    int      // in milliseconds; -1 at the end
	out   []record
}

func parseComparisonTable(t *testing.T, text string) *comparisonTable {
	table := &comparisonTable{}
	for i, line := range strings.Split(strings.TrimSpace(text), "\n") {
		cells := strings.Split(line, "|")
		for i := range cells {
			cells[i] = strings.TrimSpace(cells[i])
		}
		if i == 0 {
			table.head = cells
			continue
		}
		if len(cells) != len(table.head) {
			t.Fatalf("%q has %d cells, want %d", line, len(cells), len(table.head))
		}
		at, err := strconv.Atoi(cells[0])
		if err != nil {
			at = -1
		}
		table.rows = append(table.rows, comparisonRow{cells: cells, at: at})
	}
	return table
}

// run runs the script and fills in its results.
func (b *comparisonTable) run(t *testing.T, d *datadriven.TestData, how streamtest.Option) {
	var p model.Pipeline
	s := streamtest.NewScript(&p)
	inputs := []*streamtest.Stream[record]{streamtest.Input[record](s, "left"), streamtest.Input[record](s, "right")}
	rows := []int{0} // by step; steps count from 1
	latest := 0
	for i, row := range b.rows {
		b.rows[i].out = nil
		if row.at < 0 {
			continue
		}
		for side, in := range inputs {
			if cell := row.cells[1+side]; cell != "" {
				in.Add(millis(row.at), recordOf(cell))
				rows = append(rows, i)
			}
		}
		if behind := int(durationArg(t, d, "behind").Milliseconds()); behind > 0 && row.at > latest {
			latest = row.at
			s.Watermark(millis(latest - behind))
			rows = append(rows, i)
		}
	}
	s.End()
	rows = append(rows, len(b.rows)-1)
	out := streamtest.Capture(joinAsKafka(t, d, inputs[0].Collection(), inputs[1].Collection()))
	streamtest.Run(t, &p, how)
	for _, e := range out.Elements() {
		row := &b.rows[rows[e.Step]]
		switch d.Cmd {
		case "lookup":
			row = b.rowOf(e.Value.Value)
		case "tables":
			row.out = slices.DeleteFunc(row.out, func(before record) bool { return before.Key == e.Value.Key })
			row.out = append(row.out, e.Value)
			continue
		case "references":
			row.out = append(row.out, e.Value)
			continue
		}
		row.out = append(row.out, model.KVOf("", row.told(e.Value.Value, int(e.Timestamp/millis(1)))))
	}
}

func millis(n int) model.Timestamp { return model.Timestamp(n) * 1000 }

// recordOf parses "value", "key:value" or "null", which stands for no value. ":value" is a record without a key.
func recordOf(cell string) record {
	key, value, found := strings.Cut(cell, ":")
	if !found {
		key, value = "0", cell
	}
	if value == "null" {
		value = ""
	}
	return model.KVOf(key, value)
}

// rowOf returns the row that contains the left value of result.
func (b *comparisonTable) rowOf(result string) *comparisonRow {
	left, _, _ := strings.Cut(result, "-")
	return &b.rows[slices.IndexFunc(b.rows, func(r comparisonRow) bool { return r.cells[1] == left })]
}

// results returns the results of the row, in an order that does not depend on the parallelism.
func (r *comparisonRow) results() (texts []string) {
	for _, result := range r.out {
		texts = append(texts, result.Value)
	}
	slices.Sort(texts)
	return texts
}

// told appends the timestamp to a result, unless it equals the row's timestamp.
func (r *comparisonRow) told(result string, at int) string {
	if at == r.at {
		return result
	}
	return fmt.Sprintf("%s@%d", result, at)
}

// formatResultList formats a list of results, or only their number if the list is long.
func formatResultList(results []string) string {
	if len(results) > 6 {
		return fmt.Sprintf("%d pairs", len(results))
	}
	return strings.Join(results, ", ")
}

func (b *comparisonTable) ours() string {
	var s strings.Builder
	for _, r := range b.rows {
		fmt.Fprintf(&s, "%s: %s\n", r.cells[0], strings.Join(r.results(), ", "))
	}
	return s.String()
}

// check verifies that a row gives a reason if and only if its results differ. "..." in a Kafka Streams column means
// that Kafka's test checks the results of this record and the next one together.
func (b *comparisonTable) check(t *testing.T, pos string) {
	n := len(b.head)
	differs := make([]bool, len(b.rows))
	for column := 3; column < n-2; column++ {
		var ours []string
		for i, r := range b.rows {
			for _, result := range r.results() {
				ours = append(ours, r.stamped(result))
			}
			if r.cells[column] == "..." {
				continue
			}
			if !r.agrees(r.cells[column], ours) {
				differs[i] = true
			}
			ours = nil
		}
	}
	for i, r := range b.rows {
		if why := r.cells[n-1]; differs[i] != (why != "") {
			t.Errorf("%s: row %d (%s): results differ: %v, but the stated reason is %q", pos, i+1, strings.Join(r.cells[:3], " "), differs[i], why)
		}
	}
}

// stamped returns a result with its timestamp.
func (r *comparisonRow) stamped(result string) string {
	if strings.Contains(result, "@") {
		return result
	}
	return fmt.Sprintf("%s@%d", result, r.at)
}

// agrees reports whether the Millrace results equal those in the table cell, ignoring order. It ignores duplicates in
// the cell, because Kafka Streams emits some table changes twice.
func (r *comparisonRow) agrees(cell string, ours []string) bool {
	if strings.HasSuffix(cell, " pairs") {
		return cell == formatResultList(ours)
	}
	var theirs []string
	for result := range strings.SplitSeq(cell, ", ") {
		if result != "" {
			theirs = append(theirs, r.stamped(result))
		}
	}
	slices.Sort(theirs)
	slices.Sort(ours)
	return slices.Equal(slices.Compact(theirs), ours)
}

func (b *comparisonTable) String() string {
	lines := [][]string{b.head}
	for _, r := range b.rows {
		cells := slices.Clone(r.cells)
		cells[len(cells)-2] = formatResultList(r.results())
		lines = append(lines, cells)
	}
	widths := make([]int, len(b.head))
	for _, cells := range lines {
		for i, cell := range cells {
			widths[i] = max(widths[i], len(cell))
		}
	}
	var s strings.Builder
	for _, cells := range lines {
		var line strings.Builder
		for i, cell := range cells {
			if i > 0 {
				line.WriteString(" | ")
			}
			fmt.Fprintf(&line, "%-*s", widths[i], cell)
		}
		s.WriteString(strings.TrimRight(line.String(), " ") + "\n")
	}
	return s.String()
}
