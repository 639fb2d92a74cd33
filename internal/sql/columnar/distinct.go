package columnar

import (
	"slices"

	"github.com/millrace/millrace/internal/sql/aggregate"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
)

// This file computes aggregates with DISTINCT in two steps. For
//
//	SELECT country, sum(bytes), count(DISTINCT url) FROM log GROUP BY country
//
// one aggregation without calls finds the distinct pairs of country and url. The main aggregation then receives
// (country, bytes, NULL) for each row of the input, and (country, NULL, url) for each distinct pair.

// A Distinct has the distinct values of one argument in each group of an aggregation.
type Distinct struct {
	main   *Aggregation
	column int // among the inputs of the combiner
	pairs  *Aggregation
}

// Distincts returns the distinct arguments of the aggregation. The caller passes the input to [Aggregation.NewSplitSink],
// and then the values of each argument to [Aggregation.NewSink].
func (a *Aggregation) Distincts() (all []*Distinct) {
	for _, column := range a.combiner.Distinct {
		keys := append(slices.Clip(a.keys), a.combiner.Inputs[column].Type)
		pairs := NewAggregation(a.memory, keys, aggregate.Groups{}.BatchCombiner(), nil)
		all = append(all, &Distinct{main: a, column: column, pairs: pairs})
	}
	return all
}

// NewSplitSink returns the sink of one task, which passes each distinct argument to its own aggregation.
func (a *Aggregation) NewSplitSink(distincts []*Distinct) Sink {
	main := a.NewSink()
	var sinks []Sink
	for _, d := range distincts {
		sinks = append(sinks, d.pairs.NewSink())
	}
	hasOthers := len(distincts) == 0 || len(distincts) < len(a.combiner.Inputs)
	nulls := make([]vector.Builder, len(distincts))

	part := new(vector.Batch)
	return func(b *vector.Batch) {
		part.Len = b.Len
		for i, d := range distincts {
			part.Columns = append(part.Columns[:0], b.Columns[:len(a.keys)]...)
			part.Columns = append(part.Columns, b.Columns[len(a.keys)+d.column])
			sinks[i](part)
		}
		if !hasOthers {
			return
		}
		part.Columns = append(part.Columns[:0], b.Columns...)
		for i, d := range distincts {
			part.Columns[len(a.keys)+d.column] = nulls[i].Repeat(a.combiner.Inputs[d.column].Type.Kind, b.Len, value.Null)
		}
		main(part)
	}
}

// Values produces the distinct values as input of the main aggregation.
func (d *Distinct) Values() Source {
	pairs := d.pairs.Results()
	return Source{Partitions: pairs.Partitions, NewReader: func(next Sink) func(int) {
		return pairs.NewReader(d.pad(next))
	}}
}

func (d *Distinct) pad(next Sink) Sink {
	inputs := d.main.combiner.Inputs
	decoder := vector.Decoder{Types: d.pairs.keys}
	nulls := make([]vector.Builder, len(inputs))
	var rows []value.Row
	out := new(vector.Batch)
	return func(b *vector.Batch) {
		rows = rows[:0]
		for _, pair := range b.Pairs {
			rows = append(rows, pair.Key)
		}
		columns := decoder.AppendColumns(out.Columns[:0], rows)
		keys := len(columns) - 1
		values := columns[keys]

		columns = columns[:keys]
		for i, input := range inputs {
			if i == d.column {
				columns = append(columns, values)
			} else {
				columns = append(columns, nulls[i].Repeat(input.Type.Kind, b.Len, value.Null))
			}
		}
		*out = vector.Batch{Len: b.Len, Columns: columns}
		next(out)
	}
}
