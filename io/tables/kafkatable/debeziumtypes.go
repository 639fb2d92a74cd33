package kafkatable

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sql/script"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/tables/internal/logical"
	"github.com/millrace/millrace/io/tables/internal/service"
)

// debeziumTypes converts the encodings of times and decimals in Debezium's JSON to the text of their columns. The declared
// type selects a conversion, so a bigint column has a timestamp's number. A unit or scale comes from the event's schema, or
// else from the table's declaration.
type debeziumTypes struct {
	table *script.Table
	// units has the unit of each column according to the option time_unit, or 0.
	units []time.Duration
	// decimals is the option decimal_handling, or "".
	decimals string
	// hasOwnUnit marks the columns that time_unit names, and isLenient those in lenient_columns.
	hasOwnUnit, isLenient []bool

	schemas     sync.Map // the text of a schema -> []*connectSchema, by column
	schemaCount atomic.Int64
}

// A connectSchema is a schema of Kafka Connect. The zero value means that the type is unknown.
type connectSchema struct {
	Type, Name, Field string
	Parameters        struct{ Scale string }
	Items             *connectSchema
	Fields            []*connectSchema
}

var unknownSchema = new(connectSchema)

// field matches a name exactly, or else ignoring case and underscores.
func (s *connectSchema) field(name string) *connectSchema {
	i := slices.IndexFunc(s.Fields, func(f *connectSchema) bool { return f != nil && f.Field == name })
	if i < 0 {
		i = slices.IndexFunc(s.Fields, func(f *connectSchema) bool { return f != nil && columnname.Fold(f.Field) == columnname.Fold(name) })
	}
	if i < 0 {
		return unknownSchema
	}
	return s.Fields[i]
}

var timeUnits = map[string]time.Duration{"milliseconds": time.Millisecond, "microseconds": time.Microsecond, "nanoseconds": time.Nanosecond}

func newDebeziumTypes(t *script.Table) *debeziumTypes {
	d := &debeziumTypes{table: t, units: make([]time.Duration, len(t.Columns))}
	d.hasOwnUnit = make([]bool, len(t.Columns))
	d.isLenient = service.LenientColumns(t)
	if t.Has("decimal_handling") {
		d.decimals = t.Choice("decimal_handling", "precise", "string")
	}

	var otherwise time.Duration
	for _, entry := range service.List(t.Text("time_unit", "")) {
		space := strings.LastIndexByte(entry, ' ')
		unit := timeUnits[strings.ToLower(entry[space+1:])]
		if unit == 0 {
			t.Fail("time_unit", "option time_unit must list 'milliseconds', 'microseconds' or 'nanoseconds', each optionally after a column, as in 'microseconds, created milliseconds'")
		}
		if space < 0 {
			otherwise = unit
			continue
		}
		name := strings.TrimSpace(entry[:space])
		column := slices.Index(service.Names(t), name)
		if column < 0 {
			t.Fail("time_unit", "option time_unit names column %s, which table %s lacks", name, t.Name)
		}
		d.units[column] = unit
		d.hasOwnUnit[column] = true
	}
	for i, unit := range d.units {
		// Debezium's durations are in microseconds, whatever the precision of the other columns.
		if unit == 0 && !t.Columns[i].Type.Contains(value.Interval) {
			d.units[i] = otherwise
		}
	}
	return d
}

// maxCachedSchemas bounds the memory for a topic whose schemas never repeat.
const maxCachedSchemas = 256

// columnSchemas returns the schema of each column, given that of an event or a key.
func (d *debeziumTypes) columnSchemas(text string, isKey bool) ([]*connectSchema, error) {
	if columns, ok := d.schemas.Load(text); ok {
		return columns.([]*connectSchema), nil
	}
	row := new(connectSchema)
	if err := json.Unmarshal([]byte(text), row); err != nil {
		return nil, fmt.Errorf("invalid schema: %w", err)
	}
	if !isKey {
		row = row.field("after")
	}

	var columns []*connectSchema
	for _, c := range d.table.Columns {
		columns = append(columns, row.field(c.Name))
	}
	if d.schemaCount.Add(1)%maxCachedSchemas == 0 {
		d.schemas.Clear()
	}
	d.schemas.Store(strings.Clone(text), columns)
	return columns, nil
}

// convert replaces the members of a row, or only those of the primary key. The schema is "" if the record has none.
func (d *debeziumTypes) convert(members []string, schema string, part recordPart) (err error) {
	var columns []*connectSchema
	if schema != "" {
		columns, err = d.columnSchemas(schema, part == recordKey)
		if err != nil {
			return err
		}
	}
	for i, c := range d.table.Columns {
		if part != newRow && !slices.Contains(d.table.Key, i) || d.table.IsMetadata(i) {
			continue
		}
		s := unknownSchema
		if columns != nil {
			s = columns[i]
		}
		if err := d.checkMember(i, members[i], s); err != nil {
			return err
		}
		members[i], err = d.member(members[i], c.Type, s, d.units[i])
		if err != nil {
			return fmt.Errorf("column %s: %w", c.Name, err)
		}
	}
	return nil
}

// checkMember returns an error if a column that a query uses may differ from that of the source.
func (d *debeziumTypes) checkMember(column int, member string, s *connectSchema) error {
	if member == "" || member == "null" || !d.table.Used[column] || d.isLenient[column] {
		return nil
	}
	c := &d.table.Columns[column]
	isString := member[0] == '"'
	switch k := c.Type.Kind; {
	case k == value.JSON && s.mayBeJSON() && member == `"null"`:
		return service.Mismatch(c.Name, logical.JSONNullProblem, logical.JSONNullRemedy)
	case (k == value.Timestamp || k == value.TimestampTZ) && !isString && s.Name == "" && !d.hasOwnUnit[column] && hasLargerUnit(member, d.units[column]):
		return service.Unsettled("column %s: %s is early in 1970, and would be a recent time in a larger unit; give the column its own entry in time_unit, such as '%[1]s milliseconds' or '%[1]s microseconds'", c.Name, member)
	case k == value.Interval && !isString:
		if n, err := strconv.ParseInt(member, 10, 64); err == nil && logical.LosesMonths(cmp.Or(s.Name, logical.MicroDuration), n) {
			return service.Mismatch(c.Name, logical.MonthsProblem, logical.MonthsRemedy)
		}
	}
	return nil
}

// mayBeJSON reports whether a string is a JSON document, if its column is declared as one.
func (s *connectSchema) mayBeJSON() bool { return s.Name == logical.DebeziumJSON || s.Type == "" }

// hasLargerUnit reports whether a number is a time in this century, if its unit is a larger one.
func hasLargerUnit(member string, unit time.Duration) bool {
	const year2000, year2100 = 946_684_800, 4_102_444_800
	n, _ := strconv.ParseInt(member, 10, 64) // the conversion reports an error
	for larger := 1000 * unit; 0 < larger && larger <= time.Millisecond; larger *= 1000 {
		if seconds := n / int64(time.Second/larger); year2000 <= seconds && seconds < year2100 {
			return true
		}
	}
	return false
}

func (d *debeziumTypes) member(member string, t value.Type, s *connectSchema, unit time.Duration) (string, error) {
	if member == "" || member == "null" {
		return member, nil
	}
	isString := member[0] == '"'
	switch k := t.Kind; {
	case (k.IsTime() || k == value.Interval || t.Subtype == value.TimeOfDay) && !isString:
		return timeMember(member, t, s, unit)
	case k == value.Bool && member[0] <= '9' && !isString:
		// MySQL's boolean is a small integer, and every value but 0 is true.
		if n, err := strconv.Atoi(member); err == nil {
			return strconv.FormatBool(n != 0), nil
		}
	case k.IsNumber() && member[0] == '{':
		return decimalMember(value.Member(member, "value"), value.Member(member, "scale"))
	case k.IsNumber() && isString:
		return d.numberMember(member, t, s)
	case t.Subtype == value.Bytea && isString:
		return bytesMember(member, s)
	case k == value.JSON && isString && s.mayBeJSON():
		if text := strings.TrimSpace(value.Unquote(member)); json.Valid([]byte(text)) {
			return text, nil
		}
	case k == value.Array && member[0] == '[':
		return d.arrayMember(member, t, s, unit)
	}
	return member, nil
}

func (d *debeziumTypes) arrayMember(array string, t value.Type, s *connectSchema, unit time.Duration) (string, error) {
	items := s.Items
	if items == nil {
		items = unknownSchema
	}
	b := []byte{'['}
	hasChanged := false
	for _, element := range value.Members(array) {
		converted, err := d.member(element, t.Elem(), items, unit)
		if err != nil {
			return "", err
		}
		hasChanged = hasChanged || converted != element
		b = append(logical.Separate(b), converted...)
	}
	if !hasChanged {
		return array, nil
	}
	return value.View(append(b, ']')), nil
}

func timeMember(member string, t value.Type, s *connectSchema, unit time.Duration) (string, error) {
	n, err := strconv.ParseInt(member, 10, 64)
	if err != nil {
		return "", fmt.Errorf("%.40s is not a valid %v", member, t)
	}

	encoding, ok := logical.ConnectTimes[s.Name]
	switch {
	case ok:
	case t.Kind == value.Date:
		encoding = logical.Days
	case t.Kind == value.Interval:
		encoding = logical.Time{Kind: value.Interval, Unit: cmp.Or(unit, time.Microsecond)}
	case unit == 0:
		return "", fmt.Errorf("the event does not give the unit of %s; set time_unit = 'microseconds' if the source column has 4 to 6 fractional digits, which is PostgreSQL's default, 'milliseconds' for fewer, or 'nanoseconds' for more", member)
	case t.Subtype == value.TimeOfDay:
		encoding = logical.Time{Kind: value.Interval, Unit: unit}
	default:
		encoding = logical.Time{Kind: value.Timestamp, Unit: unit}
	}
	return value.View(encoding.Append(nil, n)), nil
}

// numberMember converts a string, which has either digits or Base64.
func (d *debeziumTypes) numberMember(member string, t value.Type, s *connectSchema) (string, error) {
	switch {
	case s.Name == logical.ConnectDecimal:
		return decimalMember(member, s.Parameters.Scale)
	case s.Type != "" || d.decimals == "string":
		return member, nil
	}

	text := value.Unquote(member)
	_, err := base64.StdEncoding.DecodeString(text)
	switch {
	case err != nil || t.Kind.IsFloat() && text == "Infinity":
		return member, nil
	case d.decimals == "precise" && t.Kind == value.Numeric && t.Precision > 0:
		return decimalMember(member, strconv.Itoa(t.Scale))
	case d.decimals == "precise":
		return "", fmt.Errorf("the event does not give the scale of %.40s; declare the column as numeric(precision, scale), exactly as in the source", member)
	}

	if _, err := value.ParseInput(value.Numeric.Type(), text, time.UTC); err != nil {
		return "", fmt.Errorf("%.40s is not a number; if it is Debezium's default encoding of a decimal, set decimal_handling = 'precise', and declare the column as numeric(precision, scale), exactly as in the source", member)
	}
	return "", service.Unsettled("%.40s is valid both as digits and as Base64; set decimal_handling = 'precise' for Debezium's default decimal.handling.mode, or decimal_handling = 'string' for digits", member)
}

// decimalMember converts the unscaled value of a decimal, in Base64.
func decimalMember(member, scaleText string) (string, error) {
	scale, err := strconv.ParseInt(scaleText, 10, 32)
	if err != nil || !strings.HasPrefix(member, `"`) {
		return "", errors.New("the value is neither a number nor a decimal with a scale and a value")
	}
	unscaled, err := base64.StdEncoding.DecodeString(value.Unquote(member))
	if err != nil || len(unscaled) == 0 {
		return "", fmt.Errorf("the decimal %.40s is not valid Base64", member)
	}
	return value.View(logical.AppendDecimal(nil, unscaled, scale)), nil
}

func bytesMember(member string, s *connectSchema) (string, error) {
	data, err := base64.StdEncoding.DecodeString(value.Unquote(member))
	if err != nil || s.Type == "string" {
		return "", fmt.Errorf("%.40s is not Debezium's default encoding of bytes; set its binary.handling.mode to bytes, or declare the column as text", member)
	}
	return value.View(logical.AppendBytes(nil, data)), nil
}
