package streamtest

import (
	"bytes"
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/valuetext"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/testing/internal/scriptedjob"
)

// A Source is a source of a [Job] that takes typed values.
type Source[T any] struct{ input jobInput }

// ReplaceSource replaces the source with the given [model.Name], or a SQL table. The values skip its decoder, but the program
// still assigns their event times and watermarks.
//
// T is the type of the source's elements, or of the rows of a captured table. For a SQL table, it is a struct with fields for
// some of the columns, or string for JSON objects.
//
// For a lookup, only the table is replaced, and the connector loads it on the job's clock. Add the initial rows before the
// records that look them up, and before any other kind of step. A later change is visible after the next load or restart.
// For sqlio.Lookup, T is the type of a row, or that of the side input's map, in which case each value replaces all rows.
func ReplaceSource[T any](j *Job, name string) *Source[T] {
	j.t.Helper()
	return &Source[T]{j.replaceSource(name, reflect.TypeFor[T](), 1)}
}

// Add delivers values, one after another, at the current time. In a table, a row replaces the one with its key.
func (s *Source[T]) Add(values ...T) {
	s.input.job.t.Helper()
	s.input.add(s.input.job.Now(), values, false)
}

// AddAt is like Add, with another timestamp from the source. An event time that the program takes from a value overrides it.
func (s *Source[T]) AddAt(at time.Time, values ...T) {
	s.input.job.t.Helper()
	s.input.add(at, values, false)
}

// Delete deletes rows of a table.
func (s *Source[T]) Delete(rows ...T) {
	s.input.job.t.Helper()
	s.input.add(s.input.job.Now(), rows, true)
}

// Watermark advances the watermark of a source that has its own. If the program derives the watermark, it is an error.
func (s *Source[T]) Watermark(at time.Time) {
	s.input.job.t.Helper()
	s.input.watermark(model.TimestampOf(at))
}

// End ends the source, as a bounded one does after its last element.
func (s *Source[T]) End() {
	s.input.job.t.Helper()
	s.input.end()
}

// A RawSource is a source of a [Job] that takes undecoded records.
type RawSource struct{ input jobInput }

// ReplaceRawSource replaces only the server or the files of a source, so that the test includes its decoder and its handling of
// invalid input. It applies to Kafka, to HTTP and the other sources with an inbox, which have one partition, and to text files,
// each of which is a partition.
func ReplaceRawSource(j *Job, name string, partitions int) *RawSource {
	j.t.Helper()
	return &RawSource{j.replaceSource(name, nil, partitions)}
}

// A Record is a Kafka record, an HTTP request, a message, or whole lines of a file.
type Record struct {
	Partition int
	// Topic is the topic or the request's path. The default is the source's first topic, or "/".
	Topic string
	// Key is the key of a Kafka record, or the ID of a message. Value is nil for a tombstone.
	Key, Value []byte
	Headers    map[string]string
	// Time is the broker's timestamp. The default is the current time.
	Time time.Time
}

// Send delivers a record for each value to a partition, numbered from 0.
func (s *RawSource) Send(partition int, values ...string) {
	s.input.job.t.Helper()
	for _, v := range values {
		s.SendRecord(Record{Partition: partition, Value: []byte(v)})
	}
}

// SendRecord delivers a record with a key, headers or a timestamp.
func (s *RawSource) SendRecord(r Record) {
	s.input.job.t.Helper()
	s.input.append(r.Partition, string(r.Value), &scripted.Record{
		Time:    model.TimestampOf(cmp.Or(r.Time, s.input.job.Now())),
		Topic:   r.Topic,
		Key:     bytes.Clone(r.Key),
		Value:   bytes.Clone(r.Value),
		Headers: maps.Clone(r.Headers),
	})
}

// End ends the source, as a bounded one does after its last record.
func (s *RawSource) End() {
	s.input.job.t.Helper()
	s.input.end()
}

// A jobInput is the part of a replaced source that does not depend on the type of its values.
type jobInput struct {
	job  *Job
	name string
}

func (j *Job) replaceSource(name string, t reflect.Type, partitions int) jobInput {
	j.t.Helper()
	const maxPartitions = 1000
	if partitions < 1 || partitions > maxPartitions {
		j.t.Fatalf("the source %q must have 1 to %d partitions, not %d", name, maxPartitions, partitions)
	}
	others := slices.DeleteFunc(j.next.Sources, func(d scriptedjob.SourceDeclaration) bool { return d.Name == name && d.IsOptional })
	j.next.Sources = append(others, scriptedjob.SourceDeclaration{Name: name, Site: model.UserSite(), Type: t, Partitions: partitions})
	return jobInput{j, name}
}

// add takes a slice of any type.
func (in jobInput) add(at time.Time, values any, deletes bool) {
	in.job.t.Helper()

	// The loop uses no iterator, whose frames would hide the caller's line.
	all := reflect.ValueOf(values)
	for i := range all.Len() {
		v := all.Index(i)
		record := &scripted.Record{Time: model.TimestampOf(at), Element: scriptedjob.Clone(v.Addr().Interface()), Deletes: deletes}
		record.JoinsPrevious = i > 0
		in.append(0, formatValue(v.Interface()), record)
	}
}

func (in jobInput) watermark(at model.Timestamp) {
	in.job.t.Helper()
	in.append(0, "watermark "+at.String(), &scripted.Record{Time: at, IsWatermark: true})
}

func (in jobInput) append(partition int, text string, r *scripted.Record) {
	in.job.t.Helper()
	const maxLabelBytes = 80
	in.job.input(scriptedjob.Step{Kind: scriptedjob.Append, Source: in.name, Partition: partition, Record: r}, valuetext.Format(text, maxLabelBytes))
}

func (in jobInput) end() {
	in.job.t.Helper()
	in.job.input(scriptedjob.Step{Kind: scriptedjob.EndSource, Source: in.name}, "end of "+in.name)
}
