package commitbuffer

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/sinkcontract/rejection"
	"github.com/millrace/millrace/model/coder"
)

// A TypeError describes a batch whose elements have a type that the program no longer has.
type TypeError struct{ Written, Current string }

func (e *TypeError) Error() string {
	return fmt.Sprintf("an undelivered batch was written as\n%s\nand would be read as\n%s\nrun the program that wrote it until it is delivered", e.Written, e.Current)
}

var errFormerType = errors.New("the program has changed the type of this row since a checkpoint stored it")

// Quarantine keeps elements of that type, which the former program may be unable to deliver. The function idOf returns
// the ID of the element with an index.
func (e *TypeError) Quarantine(q rejection.Quarantine, elements [][]byte, idOf func(index int) string) error {
	var schema coder.Schema
	if err := schema.UnmarshalText([]byte(e.Written)); err != nil {
		return fmt.Errorf("%w: %w", e, err)
	}
	var rows []rejection.Row
	for i, encoded := range elements {
		row := rejection.Row{ID: idOf(i), Reason: errFormerType, Effect: rejection.NotApplied}
		if q.Holds(row.ID) {
			continue
		}
		if q.Check(row) != nil {
			return fmt.Errorf("%w; if that program cannot deliver it, start this one once with -quarantine-after 1, which keeps the rows in a file or topic", e)
		}
		var err error
		if row.Element, _, err = schema.AppendJSON(nil, encoded); err != nil {
			return fmt.Errorf("%w: %w", e, err)
		}
		rows = append(rows, row)
	}
	return q.Add(rows...)
}
