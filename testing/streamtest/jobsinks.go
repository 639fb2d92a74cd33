package streamtest

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/util/plural"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// A Sink holds what a sink of a [Job] has committed. If the sink has a key, it holds the last row of each key, as the sink's
// table or compacted topic would. A ForEach or a Print waits for no commit, and repeats its elements after a crash.
type Sink[T any] struct{ output *jobOutput }

// ReplaceSink replaces the sink, ForEach or Print with the given [model.Name], a database sink by its own name, or a SQL table.
//
// T is the type of the sink's rows. For a SQL table, it is a struct with fields for some of the columns, or string for JSON
// objects. Rows are compared as by [Capture]. The JSON objects of a SQL table, and those in the values of Kafka records, are
// compared as values: the order of keys, and the spelling of numbers and RFC 3339 times, do not matter.
//
// The program's sink still encodes each row, and makes the checks that need no server. The job also fails if a row has a value in
// an unexported field that the sink omits, unless the field has a tag such as `db:"-"` or `json:"-"`.
func ReplaceSink[T any](j *Job, name string, opts ...gocmp.Option) *Sink[T] {
	return &Sink[T]{j.replaceSink(name, reflect.TypeFor[T](), opts)}
}

// Want asserts that the sink has exactly these rows now, in any order. A failure does not stop the test.
func (s *Sink[T]) Want(t testing.TB, rows ...T) {
	t.Helper()
	s.output.want(t, toAnySlice(rows))
}

// Rows returns the current rows, in the order in which they were last written.
func (s *Sink[T]) Rows() []T {
	s.output.job.t.Helper()
	return toTypedSlice(s.output.values.valueType, s.output.rows()).([]T)
}

// A jobOutput is the part of a Sink that does not depend on the type of its rows.
type jobOutput struct {
	job  *Job
	name string
	// values only compares and formats rows.
	values *recording
}

func (j *Job) replaceSink(name string, t reflect.Type, opts []gocmp.Option) *jobOutput {
	others := slices.DeleteFunc(j.next.Sinks, func(d scriptedjob.SinkDeclaration) bool { return d.Name == name })
	j.next.Sinks = append(others, scriptedjob.SinkDeclaration{Name: name, Site: model.UserSite(), Type: t})
	return &jobOutput{j, name, newRecording(nil, t, opts)}
}

func (o *jobOutput) rows() []any {
	t := o.job.t
	t.Helper()
	o.job.startOnce()
	d := o.job.running.Destination(o.name)
	if d == nil {
		t.Fatalf("the job has no replaced sink %q; replace a sink before the first step, or just before Upgrade", o.name)
	}
	rows, err := d.Rows(o.values.valueType)
	if err != nil {
		t.Fatalf("the sink %q: %v", o.name, err)
	}
	return rows
}

func (o *jobOutput) want(t testing.TB, want []any) {
	t.Helper()
	got := o.rows()
	d := o.job.running.Destination(o.name)
	spellings := jsonSpellings{}
	got = spellings.unify(got, d.IsSQL())
	missing, extra, matched := o.values.matchValues(spellings.unify(want, d.IsSQL()), got)
	if len(missing)+len(extra) == 0 {
		return
	}

	var b strings.Builder
	fmt.Fprintf(&b, "the sink %q does not have the expected rows\n", o.name)
	o.values.writeValueDiff(&b, "wanted", "committed", missing, extra, matched)
	b.WriteString("\n")

	overwritten, _ := d.Overwritten(o.values.valueType) // only a hint
	overwritten = spellings.unify(overwritten, d.IsSQL())
	if _, _, lost := o.values.matchValues(missing, overwritten); len(lost) > 0 {
		key := "key"
		if columns := d.KeyColumns(); columns != nil {
			key += " (" + strings.Join(columns, ", ") + ")"
		}
		fmt.Fprintf(&b, "%s was written, but a later row with the same %s has replaced it; if both should stay, extend the sink's key\n", formatValue(lost[0]), key)
	}
	if n := d.Uncommitted(); n > 0 {
		fmt.Fprintf(&b, "the sink has not committed %s yet; call Checkpoint first\n", plural.Format(n, "element"))
	}
	t.Error(b.String() + o.job.running.Status())
}
