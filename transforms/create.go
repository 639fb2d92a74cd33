package transforms

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"reflect"
	"strconv"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
)

// Create returns a collection of the given values: values... -> PCollection[T]. They are in the global window with
// the minimum timestamp; use [WithTimestamps] to assign event times.
//
// A job cannot be restored from a checkpoint taken with different values. To read new values from the beginning, use
// [CreateList] with a new name.
func Create[T any](p *model.Pipeline, values ...T) model.PCollection[T] {
	return CreateList(p, values)
}

// CreateList is like [Create], but takes a slice and options: []T -> PCollection[T]. The values must not change
// while the pipeline runs.
//
//go:noinline
func CreateList[T any](p *model.Pipeline, values []T, opts ...model.Option) model.PCollection[T] {
	spec := engine.NewReadSpec[T]((*created[T])(&values))
	return model.OutputOf[T](p, addCreate(p, spec, reflect.TypeFor[T](), len(values), opts), 0)
}

//go:noinline
func addCreate(p *model.Pipeline, spec *engine.ReadSpec, t reflect.Type, values int, opts []model.Option) *model.Node {
	_, n := addSingleOutput(p, t, model.Definition{Kind: "Create", Class: model.Source, Detail: formatValueCount(values), Spec: spec, Options: opts})
	return n
}

// Read reads a source: source.Source[T] -> PCollection[T]. For files, textio.Read and csvio.Read are shorter.
//
// Windows use the source's event times and watermark. Without a watermark, all windows wait for the end of the
// input. [source.WithEventTime] extracts event times from the elements; [source.WithWatermarks] adds a watermark to
// a source that already has event times.
//
// See docs/connectors/sources.md for writing a source and docs/connectors/kafka.md for reading topics.
//
// State: the read position of each split.
func Read[T any](p *model.Pipeline, src source.Source[T], opts ...model.Option) model.PCollection[T] {
	return read(p, "Read", src, opts)
}

//go:noinline
func read[T any](p *model.Pipeline, kind string, src source.Source[T], opts []model.Option) model.PCollection[T] {
	return model.OutputOf[T](p, addRead(p, kind, engine.NewReadSpec(src), reflect.TypeFor[T](), opts), 0)
}

//go:noinline
func addRead(p *model.Pipeline, kind string, spec *engine.ReadSpec, t reflect.Type, opts []model.Option) *model.Node {
	d, src := model.Definition{Kind: kind, Class: model.Source, Options: opts}, spec.Reads()
	if src == nil {
		d.Err = errors.New("the source is nil")
	} else if v, ok := source.As[source.Validator](src); ok {
		d.Err = v.Validate()
	}
	if d.Err == nil {
		d.Spec, d.Unbounded = spec, !spec.Bounded()
		if s, ok := source.As[interface{ DeclareMetrics(*model.Pipeline) }](src); ok && p != nil {
			s.DeclareMetrics(p)
		}
		if s, ok := src.(fmt.Stringer); ok {
			d.Detail = s.String()
		}
	}
	_, n := addSingleOutput(p, t, d)
	return n
}

// created is the source of a Create. It uses pointer receivers because value receivers would double the number of
// instantiated methods.
type created[T any] []T

func (*created[T]) Bounded() bool { return true }

// Describe implements [source.Described].
func (c *created[T]) Describe() string { return describeValues(len(*c), (*[]T)(c)) }

// describeValues returns the count and checksum of a slice of n values, or only the count if they cannot be encoded.
func describeValues(n int, slice any) string {
	encoding, err := coder.ForType(reflect.TypeOf(slice).Elem())
	if err != nil || n == 0 {
		return formatValueCount(n)
	}
	encoded, err := encoding.Append(nil, slice)
	if err != nil {
		return formatValueCount(n)
	}
	sum := fnv.New64a()
	sum.Write(encoded)
	return fmt.Sprintf("%s with the checksum %016x", formatValueCount(n), sum.Sum64())
}

func formatValueCount(values int) string {
	if values == 1 {
		return "1 value"
	}
	return fmt.Sprintf("%d values", values)
}

func (c *created[T]) Splits(_ context.Context, hint int) ([]source.Split, error) {
	return indexSplits(len(*c), hint), nil
}

// indexSplits divides the given number of values into splits. The hint argument is the maximum number of splits.
//
//go:noinline
func indexSplits(values, hint int) []source.Split {
	const minValuesPerSplit = 1000
	n := max(1, min(hint, values/minValuesPerSplit))
	splits := make([]source.Split, n)
	for i := range splits {
		splits[i] = (&createValueRange{id: strconv.Itoa(i), next: values * i / n, end: values * (i + 1) / n}).position()
	}
	return splits
}

func (c *created[T]) Open(_ context.Context, s source.Split) (source.Reader[T], error) {
	r := &createdReader[T]{values: *c}
	if err := r.valueRange.seek(s, len(*c)); err != nil {
		return nil, err
	}
	return r, nil
}

// A createValueRange is the range of a Create's values assigned to one reader.
type createValueRange struct {
	id               string
	start, next, end int
}

//go:noinline
func (r *createValueRange) seek(s source.Split, values int) error {
	if _, err := fmt.Sscanf(string(s.Position), "%d %d", &r.next, &r.end); err != nil || r.next < 0 || r.end > values {
		return fmt.Errorf("invalid position %q for a Create of %s", s.Position, formatValueCount(values))
	}
	r.id, r.start = s.ID, r.next
	return nil
}

//go:noinline
func (r *createValueRange) position() source.Split {
	return source.Split{ID: r.id, Position: fmt.Appendf(nil, "%d %d", r.next, r.end), Size: int64(r.end - r.next)}
}

type createdReader[T any] struct {
	values     []T
	valueRange createValueRange
}

func (r *createdReader[T]) Read(_ context.Context, max int, emit func(*T, model.Timestamp)) (source.Status, error) {
	at := &r.valueRange
	for stop := min(at.end, at.next+max); at.next < stop; at.next++ {
		emit(&r.values[at.next], model.MinTimestamp)
	}
	return source.Status{Done: at.next >= at.end}, nil
}

func (r *createdReader[T]) Position() source.Split { return r.valueRange.position() }

func (r *createdReader[T]) Watermark() model.Timestamp { return model.MinTimestamp }

func (r *createdReader[T]) Progress() source.Progress {
	return source.Progress{Done: int64(r.valueRange.next - r.valueRange.start), Total: int64(r.valueRange.end - r.valueRange.start)}
}

func (r *createdReader[T]) Close() error { return nil }
