// Package rowcheck lets a decoder declare that some of its rows must not be stored in a table, although user code may
// receive and repair them.
//
// A decoder is a plain function that user code may wrap, so the graph does not identify it. Decoders are therefore
// registered by their input and row types. A table looks for these types upstream once, during construction. The
// lookup adds no transform, so it does not affect checkpoints.
package rowcheck

import (
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/model"
)

// A Func returns an error if a table must not store a row. Its argument is a pointer to the row, which it must not modify.
type Func func(row any) error

type decoder struct {
	input, row reflect.Type
	checkFor   func(row reflect.Type) Func // nil if the decoder's rows need no check
}

var (
	mu       sync.Mutex
	decoders []decoder
)

// Register declares a decoder from input to row. The checkFor function returns the check for a table's row type, which
// differs from row if the pipeline converts the rows. A nil checkFor declares a decoder whose rows need no check.
func Register(input, row reflect.Type, checkFor func(row reflect.Type) Func) {
	mu.Lock()
	defer mu.Unlock()
	if row = dereference(row); !slices.ContainsFunc(decoders, func(d decoder) bool {
		return d.input == input && d.row == row && (d.checkFor == nil) == (checkFor == nil)
	}) {
		decoders = append(decoders, decoder{input, row, checkFor})
	}
}

// For returns the check for a table with the input c and the given row type. A decoder's check applies if both of its
// types occur in or upstream of c, as elements or as the values of KVs. The input type alone suffices if no decoder's row
// type occurs, because one function may both decode and convert a row. For returns nil if no check applies.
func For(c *model.Collection, row reflect.Type) Func {
	mu.Lock()
	defer mu.Unlock()
	if len(decoders) == 0 || c == nil {
		return nil
	}
	types, visited := map[reflect.Type]bool{}, map[*model.Collection]bool{}
	var visit func(*model.Collection)
	visit = func(c *model.Collection) {
		if visited[c] {
			return
		}
		t := dereference(c.Type)
		visited[c], types[t] = true, true
		if t.Kind() == reflect.Struct {
			if value, ok := t.FieldByName("Value"); ok {
				types[dereference(value.Type)] = true
			}
		}
		for _, in := range c.Producer.Inputs {
			visit(in)
		}
	}
	visit(c)
	mayBeConverted := !slices.ContainsFunc(decoders, func(d decoder) bool { return types[d.row] })
	for _, d := range decoders {
		if d.checkFor != nil && types[d.input] && (types[d.row] || mayBeConverted) {
			return d.checkFor(row)
		}
	}
	return nil
}

// Skip is a request that disables the check of a MergeTable, whose merge function then handles incomplete rows.
type Skip struct{}

// Refuse implements [model.Request]. Other transforms ignore the request.
func (Skip) Refuse(*model.Pipeline) error { return nil }

func dereference(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
