package clickhouseio

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

// This file isolates the rows that the server rejects; see package rejection.
//
// An insert is one block, which the server parses and checks before it writes a row. The search for further rejected
// rows writes nothing either, so the accepted rows are still a single insert with the batch's token.

// A pendingInsert is a batch without its quarantined rows.
type pendingInsert struct {
	*tableWriter
	table      *table
	token      string
	quarantine rejection.Quarantine
	rows       []record
	// positions has the index of each row in the stored batch.
	positions []int
}

// A refusal is the server's reason for rejecting the row at an index.
type refusal struct {
	index  int
	reason error
}

// insertAccepted inserts a batch, and quarantines the rows that the server rejects.
func (w *tableWriter) insertAccepted(ctx context.Context, t *table, token string, batch []record) error {
	p := &pendingInsert{tableWriter: w, table: t, token: token, quarantine: rejection.QuarantineOf(ctx), rows: batch, positions: make([]int, len(batch))}
	for i := range p.positions {
		p.positions[i] = i
	}
	for {
		p.omitQuarantined()
		if len(p.rows) == 0 {
			return nil
		}
		err := w.send(ctx, t, token, p.rows)
		if i, ok := unparsableRow(err); ok && i < len(p.rows) {
			err = p.rejectUnparsable(ctx, i, err)
		} else if i, condition, ok := t.violatingRow(err); ok && i < len(p.rows) {
			err = p.reject(p.findViolations(ctx, refusal{i, err}, condition))
		} else {
			return err
		}
		if err != nil {
			return err
		}
	}
}

func (p *pendingInsert) idOf(index int) string {
	return p.token + "#" + strconv.Itoa(p.positions[index])
}

func (p *pendingInsert) omitQuarantined() {
	if p.quarantine.IsEmpty() {
		return
	}
	n := 0
	for i := range p.rows {
		if !p.quarantine.Holds(p.idOf(i)) {
			p.rows[n] = p.rows[i]
			p.positions[n] = p.positions[i]
			n++
		}
	}
	p.rows = p.rows[:n]
	p.positions = p.positions[:n]
}

// reject quarantines rows. A deletion is first reduced to its key and tried again, because it has the values of a row
// that may have been rejected, while the table has an earlier row of that key.
func (p *pendingInsert) reject(refusals []refusal) error {
	var rejected []rejection.Row
	for _, f := range refusals {
		r := &p.rows[f.index]
		row := rejection.Row{ID: p.idOf(f.index), Reason: f.reason, Element: objectOf(r.Members), Effect: rejection.Missing}
		if len(p.Key) > 0 {
			key := p.keyMembers(r.Members)
			if r.Deleted && key != r.Members {
				r.Members = key
				continue
			}
			row.Key = objectOf(key)
			row.Effect = rejection.Stale
		}
		if r.Deleted {
			row.Effect = rejection.NotDeleted
		}
		rejected = append(rejected, row)
	}
	return p.quarantine.Add(rejected...)
}

// objectOf returns the JSON object that has the members of a [record].
func objectOf(members string) []byte { return []byte("{" + strings.TrimSuffix(members, ",") + "}") }

// keyMembers returns the members of the key columns.
func (p *pendingInsert) keyMembers(members string) string {
	var key []byte
	for name, value := range jsondecode.Members(objectOf(members)) {
		c := p.table.columns.find(string(name))
		if c != nil && slices.ContainsFunc(p.Key, func(k string) bool { return p.table.columns.find(k) == c }) {
			key = fmt.Appendf(key, "%s%s,", c.member, value)
		}
	}
	return string(key)
}

var rowOfParseError = regexp.MustCompile(`(?s)^.*\(at row (\d+)\)`) // the last one, because the message may quote data

// unparsableRow returns the index of the row that the server could not parse, if that is the error.
func unparsableRow(err error) (index int, ok bool) {
	e, ok := errors.AsType[serverError](err)
	if !ok || !slices.Contains(invalidValueCodes, e.code) || strings.Contains(e.message, "Unknown field found while parsing") {
		return 0, false
	}
	return rowIndexIn(rowOfParseError.FindStringSubmatch(e.message))
}

// rowIndexIn converts the row number in the first group of a match.
func rowIndexIn(match []string) (index int, ok bool) {
	if match == nil {
		return 0, false
	}
	number, err := strconv.Atoi(match[1])
	return number - 1, err == nil && number > 0
}

// invalidValueCodes are the error codes of values that a column cannot hold.
var invalidValueCodes = []string{
	"6",   // CANNOT_PARSE_TEXT
	"25",  // CANNOT_PARSE_ESCAPE_SEQUENCE
	"26",  // CANNOT_PARSE_QUOTED_STRING
	"27",  // CANNOT_PARSE_INPUT_ASSERTION_FAILED
	"36",  // BAD_ARGUMENTS
	"38",  // CANNOT_PARSE_DATE
	"41",  // CANNOT_PARSE_DATETIME
	"53",  // TYPE_MISMATCH
	"69",  // ARGUMENT_OUT_OF_BOUND
	"70",  // CANNOT_CONVERT_TYPE
	"72",  // CANNOT_PARSE_NUMBER
	"117", // INCORRECT_DATA
	"128", // TOO_LARGE_ARRAY_SIZE
	"130", // CANNOT_READ_ARRAY_FROM_TEXT
	"131", // TOO_LARGE_STRING_SIZE
	"321", // VALUE_IS_OUT_OF_RANGE_OF_DATA_TYPE
	"376", // CANNOT_PARSE_UUID
	"407", // DECIMAL_OVERFLOW
	"467", // CANNOT_PARSE_BOOL
	"632", // UNEXPECTED_DATA_AFTER_PARSED_VALUE
	"675", // CANNOT_PARSE_IPV4
	"676", // CANNOT_PARSE_IPV6
	"691", // UNKNOWN_ELEMENT_OF_ENUM
}

// rejectUnparsable rejects the rows that the server cannot parse, the first of which has failed an insert. The cost is
// about one small request per such row.
func (p *pendingInsert) rejectUnparsable(ctx context.Context, first int, failure error) error {
	var found []refusal
	span := 1
	for from := first; from < len(p.rows); {
		rows := p.rows[from:min(from+span, len(p.rows))]
		err := p.parse(ctx, rows)
		i, ok := unparsableRow(err)
		switch {
		case !ok || i > len(rows):
			return errors.Join(p.reject(found), fmt.Errorf("looking for the rows that the server rejects: %w", err))
		case i == len(rows) && from == first: // the row is valid on its own
			return failure
		case i == len(rows):
			from += len(rows)
			span *= 2
			continue
		}

		found = append(found, refusal{from + i, err})
		from += i + 1
		span = 2 * (i + 8)
		if len(found) == rejection.GroupSize || p.quarantine.Scope == rejection.NoRows {
			if err := p.reject(found); err != nil {
				return err
			}
			found = nil
		}
	}
	return p.reject(found)
}

// parse makes the server parse rows without writing them. The insert ends with an invalid row, so it always fails: at
// that row if the others are valid.
func (p *pendingInsert) parse(ctx context.Context, rows []record) error {
	statement, body := p.table.encodeInsert(rows)
	if err := p.client.insert(ctx, p.table.settingsOf(statement), append(body, "invalid\n"...), ""); err != nil {
		return err
	}
	return errors.New("the server has accepted an invalid row")
}

var violation = regexp.MustCompile("(?s)^Code: 469\\. [^`]*Constraint `[^`]*` for table (.*?)(?: \\([-0-9a-f]{36}\\))? is violated at row (\\d+)\\. Expression: (.*?)\\. Column values: ")

// violatingRow returns the index of the row that violates a CHECK constraint of the table, if that is the error. A
// constraint in a materialized view does not count, because the table may already have the rows.
func (t *table) violatingRow(err error) (index int, condition string, ok bool) {
	e, ok := errors.AsType[serverError](err)
	if !ok || strings.Contains(e.message, "while pushing to view") {
		return 0, "", false
	}
	match := violation.FindStringSubmatch(e.message)
	if match == nil || strings.ReplaceAll(match[1], "`", "") != strings.ReplaceAll(t.quotedName, "`", "") {
		return 0, "", false
	}
	index, ok = rowIndexIn(match[1:])
	return index, match[3], ok
}

// findViolations returns all rows that violate the condition that the first one violates, so that each does not cost an
// insert of the whole batch. If the query fails, as when the condition needs a default, it returns only the first.
func (p *pendingInsert) findViolations(ctx context.Context, first refusal, condition string) []refusal {
	refusals := []refusal{first}
	if p.quarantine.Scope == rejection.NoRows {
		return refusals
	}

	// Only the rows with the same columns as the first one are evaluated, because the query does not compute defaults.
	const indexColumn = "millrace_index"
	columns := p.columnsOf(p.rows[first.index])
	structure := indexColumn + " UInt32"
	for _, c := range columns {
		if c == nil {
			return refusals
		}
		structure += ", " + quoteName(c.Name) + " " + c.Type
	}
	var data strings.Builder
	for i := first.index; i < len(p.rows); i++ {
		if slices.Equal(p.columnsOf(p.rows[i]), columns) {
			fmt.Fprintf(&data, "{%s%q:%d}\n", p.rows[i].Members, indexColumn, i)
		}
	}
	sql := fmt.Sprintf("SELECT %s AS Index FROM format(JSONEachRow, %s, %s) WHERE NOT %s ORDER BY Index", indexColumn, quoteText(structure), quoteText(data.String()), condition)
	settings := p.table.settingsOf("")
	settings.Set("max_query_size", strconv.Itoa(2*len(sql)+1<<18))
	violations, err := queryWith[struct{ Index int }](ctx, p.client, settings, sql)
	if err != nil || len(violations) == 0 || violations[0].Index != first.index {
		return refusals
	}

	reason := fmt.Errorf("the row violates the constraint CHECK %s", condition)
	for _, v := range violations[1:] {
		refusals = append(refusals, refusal{v.Index, reason})
	}
	return refusals
}

// columnsOf returns the columns that a row sets, with nil for one that the table lacks.
func (p *pendingInsert) columnsOf(r record) (columns []*column) {
	for name := range jsondecode.Members(objectOf(r.Members)) {
		columns = append(columns, p.table.columns.find(string(name)))
	}
	return columns
}

// settingsOf returns the URL parameters of an insert, without a token. The statement may be empty.
func (t *table) settingsOf(statement string) url.Values {
	settings := url.Values{}
	if statement != "" {
		settings.Set("query", statement)
	}
	for name, value := range t.settings {
		settings.Set(name, value)
	}
	return settings
}
