package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/io/csvio"
	"github.com/millrace/millrace/io/textio"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
	"github.com/millrace/millrace/windowing"
)

// A Row is a line of the input.
type Row struct {
	ID     int64
	User   string
	Ms     int64
	Kind   string
	Amount int64
	Note   *string
}

func (r Row) String() string {
	note := "none"
	if r.Note != nil {
		note = *r.Note
	}
	return fmt.Sprintf("%d/%s/%d/%s/%d/%s", r.ID, r.User, r.Ms, r.Kind, r.Amount, note)
}

func at(r Row) model.Timestamp { return model.Timestamp(r.Ms * 1000) }

func read(p *model.Pipeline) model.PCollection[Row] {
	rows := csvio.Read(p, "in/events-*.csv", csvio.Options[Row]{EventTime: at, OutOfOrderness: 5 * time.Second}, model.Name("events"))
	return transforms.Map(rows, func(r Row) Row { reached(r.ID); return r })
}

func out(name string) string { return "out/" + name }

// write writes each element and retraction with its window.
func write[T any](c model.PCollection[T], name string) {
	lines := transforms.Do(c, func(_ context.Context, e model.Element[T], to transforms.Output[string]) error {
		to.Emit(fmt.Sprintf("%s %v %v", name, e.Window, e.Value))
		return nil
	}, model.Name("lines of "+name))
	textio.Write(lines, out(name), textio.WriteOptions{ChangeColumn: strings.HasPrefix(name, "table")}, model.Name("sink of "+name))
}

func byUser(c model.PCollection[Row]) model.PCollection[model.KV[string, Row]] {
	return transforms.KeyBy(c, func(r Row) string { return r.User })
}

func amounts(c model.PCollection[Row]) model.PCollection[model.KV[string, int64]] {
	return transforms.Map(c, func(r Row) model.KV[string, int64] { return model.KVOf(r.Kind, r.Amount) })
}

func of(c model.PCollection[Row], kinds ...string) model.PCollection[model.KV[string, int64]] {
	some := transforms.Filter(c, func(r Row) bool { return slices.Contains(kinds, r.Kind) })
	return transforms.Map(some, func(r Row) model.KV[string, int64] { return model.KVOf(r.User, r.ID) })
}

func sorted[T any](vs iter.Seq[T]) string {
	var s []string
	for v := range vs {
		s = append(s, fmt.Sprint(v))
	}
	slices.Sort(s)
	return strings.Join(s, " ")
}

var minute = model.WindowingStrategy{Windows: windowing.Fixed{Size: time.Minute}}
