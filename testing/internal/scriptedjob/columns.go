package scriptedjob

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/sql/syntax"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// checkServerColumns matches the row types of a pipeline's connectors with the columns that the test has listed for their tables.
func checkServerColumns(p *model.Pipeline, definitions map[string]string) error {
	var errs []error
	for _, n := range p.Nodes() {
		table := mappedTableOf(n)
		definition, isListed := definitions[table.Name]
		if table.Name == "" || !isListed {
			continue
		}

		names, err := columnNames(definition)
		if err != nil {
			return fmt.Errorf("the ServerColumns of %s are invalid: %w", table.Name, err)
		}
		if err := table.CheckColumns(names); err != nil {
			errs = append(errs, fmt.Errorf("%v: %s: table %s: %w", n.Site, n.Name, table.Name, err))
		}
	}
	return errors.Join(errs...)
}

// mappedTableOf returns the table that a transform reads or writes, or the zero value.
func mappedTableOf(n *model.Node) scripted.MappedTable {
	var mapper scripted.TableMapper
	switch spec := n.Spec.(type) {
	case engine.SourceSpec:
		mapper, _ = source.As[scripted.TableMapper](spec.Reads())
	case writeSpec:
		mapper, _ = spec.Writes().(scripted.TableMapper)
	}
	if mapper == nil {
		return scripted.MappedTable{}
	}
	return mapper.ScriptedTable()
}

// columnNames returns the names in the column definitions of a CREATE TABLE.
func columnNames(definition string) (names []string, err error) {
	parsed, err := syntax.Parse("CREATE TABLE t (" + definition + ") WITH (connector = '')")
	if err != nil {
		return nil, err
	}
	for _, c := range parsed[0].(*syntax.CreateTable).Columns {
		names = append(names, c.Name.Text)
	}
	return names, nil
}
