package scriptedjob

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/millrace/millrace/internal/scripted"
	"github.com/millrace/millrace/internal/util/stamping"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/source"
)

// A timePolicy is how the program assigns the event times and watermarks of a source.
type timePolicy struct {
	timeFunc   any // a func(T) model.Timestamp, or nil
	watermarks source.Watermarks
	minLag     time.Duration // see scripted.Files
}

func policyOf(src any) *timePolicy {
	if s, ok := source.As[interface {
		EventTimePolicy() (any, source.Watermarks)
	}](src); ok {
		timeFunc, watermarks := s.EventTimePolicy()
		return &timePolicy{timeFunc: timeFunc, watermarks: watermarks}
	}
	if s, ok := source.As[scripted.FileSource](src); ok {
		if files := s.ScriptedFiles(); files.EventTime != nil {
			return &timePolicy{files.EventTime, files.Watermarks, files.MinLag}
		}
	}
	return nil
}

func (p *timePolicy) appliesTo(element reflect.Type) bool {
	return p.timeFunc == nil || reflect.TypeOf(p.timeFunc).In(0) == element
}

func (p *timePolicy) isManual() bool {
	return p.watermarks.IdleAfter(0).MaxDrift(0) == source.Manual()
}

func (p *timePolicy) applyTo(src source.Source[reflect.Value]) source.Source[reflect.Value] {
	if p.timeFunc == nil {
		return source.WithWatermarks(src, p.watermarks)
	}
	timeOf := func(element reflect.Value) model.Timestamp {
		return model.Timestamp(reflect.ValueOf(p.timeFunc).Call([]reflect.Value{element.Elem()})[0].Int())
	}
	return source.WithEventTime(src, timeOf, p.watermarks)
}

// An elementSource converts typed values and the lines of files to the elements of the program's source.
type elementSource struct{ of *replacedSource }

func (s elementSource) Bounded() bool { return s.of.Bounded() }

func (s elementSource) Splits(context.Context, int) ([]source.Split, error) {
	return s.of.feed.Splits(), nil
}

// An externalElementSource replaces a connector.
type externalElementSource struct{ elementSource }

func (externalElementSource) External() {}

func (s externalElementSource) MaxAhead() time.Duration {
	if own, ok := source.As[interface{ MaxAhead() time.Duration }](s.of.inputs[0].original); ok {
		return own.MaxAhead()
	}
	return 0
}

// ZeroTimeIsMissing implements [stamping.RowSource].
func (s elementSource) ZeroTimeIsMissing() bool {
	rows, ok := source.As[stamping.RowSource](s.of.inputs[0].original)
	return ok && rows.ZeroTimeIsMissing()
}

func (s elementSource) Open(_ context.Context, split source.Split) (source.Reader[reflect.Value], error) {
	file := new(fileDecoder)
	return scripted.Open(s.of.feed, split, func(ctx context.Context, p *scripted.Partition, offset int, emit func(*reflect.Value, model.Timestamp)) error {
		in := s.of.inputOf(p)
		elements, err := in.elementsOf(ctx, file, p, offset)
		at := p.Records[offset].Time
		if _, isFile := source.As[scripted.FileSource](in.original); isFile {
			at = model.NoTimestamp
		}
		for i := range elements {
			emit(&elements[i], at)
		}
		return err
	})
}

// elementsOf returns pointers to the elements of one record.
func (in *input) elementsOf(ctx context.Context, file *fileDecoder, p *scripted.Partition, offset int) ([]reflect.Value, error) {
	d, record := in.description, p.Records[offset]
	if in.declaration.Type == nil {
		files, _ := source.As[scripted.FileSource](in.original)
		return file.decodeRecord(ctx, files, p, offset)
	}

	element, err := in.valueOf(record)
	switch {
	case err != nil:
	case d.JSONLines != nil:
		return file.decode(ctx, d.JSONLines(), p, []byte(*element.(*string)))
	case d.Convert != nil:
		element, err = d.Convert(ctx, element, record.Deletes)
	}
	if err != nil {
		return nil, err
	}
	return []reflect.Value{reflect.ValueOf(element)}, nil
}

// valueOf returns a typed record in the form that the connector takes.
func (in *input) valueOf(r *scripted.Record) (any, error) {
	switch {
	case r.Element != nil && in.columns != nil:
		return toObject(r.Element, in.columns)
	case r.Element == nil || !slices.Contains([]reflect.Type{in.valueType, in.description.AllRowsType}, reflect.TypeOf(r.Element).Elem()):
		return nil, fmt.Errorf("the source %q has an unread value of another version's type; stop that version instead of crashing it, or send raw records", in.declaration.Name)
	}
	return Clone(r.Element), nil
}

// load returns the rows that the records have added and not deleted.
func (in *input) load(ctx context.Context, records []*scripted.Record) (any, error) {
	var changes []scripted.Record
	for _, r := range records {
		value, err := in.valueOf(r)
		if err != nil {
			return nil, err
		}
		changes = append(changes, scripted.Record{Element: value, Deletes: r.Deletes, JoinsPrevious: r.JoinsPrevious})
	}
	return in.description.Load(ctx, changes)
}
