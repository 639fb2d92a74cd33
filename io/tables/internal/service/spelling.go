package service

import (
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/util/columnname"
	"github.com/millrace/millrace/io/internal/jsondecode"
)

// JSON has no schema, so a key that a message lacks is an optional field. This file finds the exception: a column whose
// name is a typing error.

// spellingChecks is the number of messages that are searched for a column's key. It bounds the cost of a rare field.
const spellingChecks = 100

// checkSpelling returns an error if no message has had a column so far, and this one has an undeclared key with almost
// its name.
func (d *Decoder) checkSpelling(column int, isPresent bool, object string) error {
	checks := &d.columns[column].spellingChecks
	if isPresent || d.columns[column].isLenient || !d.table.Used[column] {
		checks.Store(spellingChecks)
		return nil
	}

	name := d.table.Columns[column].Name
	for _, key := range d.undeclaredKeys(object) {
		if jsondecode.IsTypo(columnname.Fold(name), columnname.Fold(key)) {
			return Mismatch(name, "the message lacks the column, which would be NULL, but has the key "+syntax.Quote(key), "correct the name")
		}
	}
	checks.Add(1)
	return nil
}

func (d *Decoder) undeclaredKeys(object string) (keys []string) {
	for key := range value.Members(object) {
		if _, ok := d.similar[columnname.Fold(key)]; !ok {
			keys = append(keys, key)
		}
	}
	return keys
}
