package streamtest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/util/typename"
	"github.com/millrace/millrace/model"
)

// A Table is a published table or a materialized view of a [Job]. Like a query in production, a read shows uncommitted rows, and
// takes no checkpoint. The job must be running, or have ended with [Job.End].
type Table[K comparable, V any] struct{ table *jobTable }

// Published returns the table of queries.Publish with the given name, or a materialized view. Rows are compared as by [Capture].
//
// For a view, K and V are string. A key is the text by which the view is queried. A value is a JSON object with all columns,
// which is compared as for [ReplaceSink].
func Published[K comparable, V any](j *Job, name string, opts ...gocmp.Option) *Table[K, V] {
	return &Table[K, V]{&jobTable{j, name, reflect.TypeFor[model.KV[K, V]](), opts}}
}

// Want asserts that the table has exactly these rows now, in any order. A failure does not stop the test.
func (t *Table[K, V]) Want(test testing.TB, rows ...model.KV[K, V]) {
	test.Helper()
	t.table.want(test, rows)
}

// Rows returns the current rows, in the order of their keys.
func (t *Table[K, V]) Rows() []model.KV[K, V] {
	t.table.job.t.Helper()
	rows, _ := t.table.rows()
	return toTypedSlice(t.table.rowType, rows).([]model.KV[K, V])
}

// A jobTable is the part of a Table that does not depend on its types.
type jobTable struct {
	job  *Job
	name string
	// rowType is a model.KV.
	rowType    reflect.Type
	cmpOptions []gocmp.Option
}

type viewRow = model.KV[string, string]

// rows also reports whether the values are the JSON objects of a view.
func (t *jobTable) rows() (rows []any, isView bool) {
	j := t.job
	j.t.Helper()
	j.startOnce()
	if j.isDown {
		j.t.Fatalf("the table %q cannot be read while the job is down; call Restart or Upgrade first", t.name)
	}
	published, err := j.running.PublishedRows(t.name)
	if err != nil {
		j.t.Fatal(err)
	}

	for _, r := range published {
		key := reflect.ValueOf(r.Key)
		value := reflect.ValueOf(r.Value)
		if _, isJSON := r.Value.(json.Marshaler); isJSON && value.Kind() == reflect.String && t.rowType == reflect.TypeFor[viewRow]() {
			isView = true
			value = reflect.ValueOf(value.String())
		}

		row := reflect.New(t.rowType).Elem()
		if key.Type() != row.Field(0).Type() || value.Type() != row.Field(1).Type() {
			j.t.Fatalf("the table %q has keys of type %s and values of type %s; pass those to Published, or string and string for a view",
				t.name, typename.Of(key.Type()), typename.Of(value.Type()))
		}
		row.Field(0).Set(key)
		row.Field(1).Set(value)
		rows = append(rows, row.Interface())
	}
	return rows, isView
}

func (t *jobTable) want(test testing.TB, rows any) {
	test.Helper()
	got, isView := t.rows()
	want := toAnySlice(rows)
	if isView {
		spellings := jsonSpellings{}
		spellings.unifyViewRows(got)
		spellings.unifyViewRows(want)
	}
	t.job.wantValues(test, fmt.Sprintf("the table %q does not have the expected rows", t.name), t.rowType, t.cmpOptions, want, got)
}

// unifyViewRows gives equal JSON objects one spelling, in place.
func (s jsonSpellings) unifyViewRows(rows []any) {
	for i, row := range rows {
		kv := row.(viewRow)
		rows[i] = model.KVOf(kv.Key, s.spell(kv.Value))
	}
}
