package service

import (
	"fmt"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
)

// This file builds a row from the members of a message.

// A decodedColumn has all that a [Decoder] reads about a column for each message.
type decodedColumn struct {
	value.Field
	notNull, isLenient bool
	// spellingChecks counts the calls of checkSpelling.
	spellingChecks atomic.Int32
}

// A Cell is the value of a column that a binary format has converted without JSON.
type Cell struct {
	value.Value
	IsSet bool
}

// Row converts the result of Members for the given object. The cells, which may be fewer than the columns, replace the
// members for which they are set.
//
// It checks the unused columns too, because an invalid value must reject the message whatever the queries are.
func (d *Decoder) Row(members []string, cells []Cell, object string) (value.Row, error) {
	b := make([]byte, value.SlotBytes(len(members)), d.rowBytes(members, cells))
	for i, member := range members {
		c := &d.columns[i]
		isOmitted := d.omits(i)
		isPresent := member != ""

		var v value.Value
		switch {
		case i < len(cells) && cells[i].IsSet:
			v = cells[i].Value
			isPresent = true
		case member == "" || member == "null":
			v = value.Null
		case isOmitted && isClearlyValid(&c.Type, member):
		default:
			var err error
			v, err = d.convert(c, member)
			if err != nil {
				return "", err
			}
		}

		if v.Null && c.notNull {
			return "", d.missingValue(c.Field, isPresent, object)
		}
		if c.spellingChecks.Load() < spellingChecks {
			if err := d.checkSpelling(i, isPresent, object); err != nil {
				return "", err
			}
		}

		switch {
		case isOmitted:
			value.SetOmitted(b, i)
		case c.Type.Kind.IsWord() && !v.Null:
			value.SetWord(b, i, c.Type.Kind, v.N)
		default:
			b = value.Set(b, 0, i, c.Type.Kind, v)
		}
	}
	return value.Row(value.View(b)), nil
}

func (d *Decoder) omits(column int) bool { return d.OmitsUnused && !d.table.Used[column] }

// convert converts a JSON value other than null. Only the general conversion reports errors.
func (d *Decoder) convert(c *decodedColumn, member string) (value.Value, error) {
	if v, ok := parseUsualJSON(&c.Type, member); ok {
		return v, nil
	}
	v, err := value.FromJSON(c.Type, member, d.table.Zone)
	if err != nil {
		return value.Null, invalidColumn(c.Field, err)
	}
	return value.Project(c.Type, v), nil
}

// rowBytes estimates the size of a row, so that most rows can be built in their final place.
func (d *Decoder) rowBytes(members []string, cells []Cell) int {
	size := value.SlotBytes(len(members))
	for _, i := range d.texts {
		if d.omits(i) {
			continue
		}
		size += len(members[i])
		if i < len(cells) {
			size += len(cells[i].S)
		}
	}
	return size
}

// missingValue returns the error for NULL in a column that is declared NOT NULL.
func (d *Decoder) missingValue(c value.Field, isPresent bool, object string) error {
	if isPresent {
		return nullColumn(c)
	}
	return fmt.Errorf("the message lacks column %s, which must not be NULL%s", c.Name, syntax.Suggest(c.Name, d.undeclaredKeys(object)))
}
