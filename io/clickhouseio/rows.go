package clickhouseio

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

type column struct {
	columnInfo
	member  string // the name as JSON, with a colon
	convert converter
}

// columnsByName has the columns of a table or the elements of a tuple, by name and by folded name.
type columnsByName map[string]*column

// indexColumns indexes columns. If converterOf is nil, they have no converters.
func indexColumns(list []columnInfo, converterOf func(columnInfo) converter) columnsByName {
	exact, all := columnsByName{}, columnsByName{}
	for _, c := range list {
		quoted, _ := json.Marshal(c.Name) // cannot fail for a string
		exact[c.Name] = &column{columnInfo: c, member: string(quoted) + ":"}
		if converterOf != nil {
			exact[c.Name].convert = converterOf(c)
		}
		all[columnname.Fold(c.Name)] = exact[c.Name]
	}
	maps.Copy(all, exact) // an exact name takes precedence
	return all
}

// find returns the column that a field or a key name matches, or nil.
func (columns columnsByName) find(name string) *column {
	if c := columns[name]; c != nil {
		return c
	}
	return columns[columnname.Fold(name)]
}

func marshalObject(v any) ([]byte, error) {
	object, err := json.Marshal(v)
	if err == nil && object[0] != '{' {
		err = fmt.Errorf("the row %.40s is not a JSON object; write structs with a field per column", object)
	}
	return object, err
}

// appendKey appends the values of the key columns. It also returns a column that the object lacks, or "".
func appendKey(dst, object []byte, key []string) (_ []byte, missing string) {
	for _, column := range key {
		var found []byte
		for name, value := range jsondecode.Members(object) {
			if string(name) == column {
				found = value
				break
			} else if columnname.Fold(string(name)) == columnname.Fold(column) {
				found = value
			}
		}
		if dst = append(append(dst, found...), ','); found == nil {
			missing = column
		}
	}
	return dst, missing
}

// truncatedDateKey returns the position of a Date column for which a key has a time of day, or -1.
func (t *table) truncatedDateKey(key string) int {
	if len(t.dateKeys) == 0 {
		return -1
	}
	i := 0
	for _, value := range jsondecode.Members([]byte("[" + key + "0]")) {
		if slices.Contains(t.dateKeys, i) {
			if at, _, _ := parseTime(strings.Trim(string(value), `"`)); hasTimeOfDay(at) {
				return i
			}
		}
		i++
	}
	return -1
}

// encodeRow returns the Members and the Key of a [record].
func encodeRow(t *table, keyColumns []string, v any) (record, error) {
	object, err := t.marshalRow(v)
	if err != nil {
		return record{}, err
	}
	return encodeObject(t, keyColumns, object)
}

// encodeKey is like encodeRow, but omits the columns outside the key.
func encodeKey(t *table, keyColumns []string, v any) (record, error) {
	object, err := t.marshalRow(v)
	if err != nil {
		return record{}, err
	}
	var members []byte
	for name, value := range jsondecode.Members(object) {
		c := t.columns.find(string(name))
		if c != nil && slices.ContainsFunc(keyColumns, func(key string) bool { return t.columns.find(key) == c }) {
			quoted, _ := json.Marshal(string(name)) // cannot fail for a string
			members = fmt.Appendf(members, "%s:%s,", quoted, value)
		}
	}
	return encodeObject(t, keyColumns, objectOf(string(members)))
}

// marshalRow returns the JSON object of a row, as the converters expect it.
func (t *table) marshalRow(v any) ([]byte, error) {
	object, err := marshalObject(v)
	if err != nil {
		return nil, err
	}
	object = t.correctRow(object, reflect.ValueOf(v))
	return escapeReplacedBytes(object, reflect.ValueOf(v)), nil
}

func keyOfObject(object []byte, keyColumns []string) ([]byte, error) {
	key, missing := appendKey(nil, object, keyColumns)
	if missing != "" {
		return nil, fmt.Errorf("the row lacks the key column %s; add a field for it, without omitempty", missing)
	}
	return key, nil
}

func encodeObject(t *table, keyColumns []string, object []byte) (record, error) {
	key, err := keyOfObject(object, keyColumns)
	if err != nil {
		return record{}, err
	}
	members, err := t.columns.appendMembers(make([]byte, 0, len(object)+16), object)
	if err != nil {
		return record{}, err
	}
	if len(members) == 0 {
		return record{}, errors.New("the row has no fields; export a field per column")
	}
	for _, name := range t.ambiguousKeys {
		if !t.setsColumn(object, name) {
			return record{}, fmt.Errorf("the row's field for the key column %s matches another column with a similar name; name the field exactly %[1]s, as with a json tag", name)
		}
	}
	return record{Members: string(members), Key: string(key)}, nil
}

// setsColumn reports whether an object has a field that matches a column.
func (t *table) setsColumn(object []byte, column string) bool {
	for name := range jsondecode.Members(object) {
		if c := t.columns.find(string(name)); c != nil && c.Name == column {
			return true
		}
	}
	return false
}

// hazardOf returns the position of a hazard that applies to a row, or -1.
func (t *table) hazardOf(r record) int {
	if len(t.hazards) == 0 {
		return -1
	}
	object := objectOf(r.Members)
	return slices.IndexFunc(t.hazards, func(h hazard) bool {
		return !slices.ContainsFunc(h.omitted, func(column string) bool { return t.setsColumn(object, column) })
	})
}

// appendMembers appends the members of an object under the names of their columns, each followed by a comma.
func (columns columnsByName) appendMembers(dst, object []byte) (_ []byte, err error) {
	set := make([]*column, 0, 64)
	for name, value := range jsondecode.Members(object) {
		c := columns[string(name)] // the common case, without the allocation of a call
		if c == nil {
			c = columns.find(string(name))
		}
		if c == nil {
			return nil, fmt.Errorf("the row has the field %s, but the table has no column of that name that a row may set; add the column, or rename or omit the field", name)
		}
		if slices.Contains(set, c) {
			return nil, fmt.Errorf("two fields of the row match the column %s; rename or omit one", c.Name)
		}
		if dst, err = c.convert(append(dst, c.member...), value); err != nil {
			return nil, fmt.Errorf("column %s of type %s cannot hold %.60s: %w", c.Name, c.Type, value, err)
		}
		dst, set = append(dst, ','), append(set, c)
	}
	return dst, nil
}

// encodeInsert returns the statement and the data that insert a batch. The statement lists the columns that the rows
// have, because old servers compute DEFAULT expressions only for the others.
func (t *table) encodeInsert(batch []record) (statement string, body []byte) {
	var names []string
	listed := map[string]bool{}
	for _, r := range batch {
		start := len(body)
		body = append(append(body, '{'), r.Members...)
		if t.version != "" {
			body = strconv.AppendUint(append(body, `"`+t.version+`":`...), r.Version, 10)
			if body = append(body, `,"`+t.deleted+`":0,`...); r.Deleted {
				body[len(body)-2] = '1'
			}
		}
		body = append(body[:len(body)-1], "}\n"...)
		for name := range jsondecode.Members(body[start:]) {
			if !listed[string(name)] {
				listed[string(name)], names = true, append(names, quoteName(string(name)))
			}
		}
	}
	return "INSERT INTO " + t.quotedName + " (" + strings.Join(names, ", ") + ") FORMAT JSONEachRow", body
}
