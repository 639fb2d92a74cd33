package backend

import "github.com/millrace/millrace/internal/state/schema"

// StoredCells parses the text of a schema and returns its DoFn state cells.
func StoredCells(text string) ([]schema.StateCellSchema, error) {
	s, err := schema.Parse(text)
	if err != nil {
		return nil, err
	}
	return s.Cells, nil
}
