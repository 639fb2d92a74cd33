package schemas

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/io/internal/schemaregistry"
	"github.com/millrace/millrace/transforms"
)

// A Column is a column of a table, or a field of a struct.
type Column struct {
	value.Field
	// Position is the index of a column of a value among those of its table.
	Position int
	// IsUsed is set if a result depends on the column. Otherwise the column is NULL where it cannot be resolved.
	IsUsed  bool
	NotNull bool
	IsKey   bool
	// IsOptional is set if the record's key supplies the column, so that a value may lack it.
	IsOptional bool
	// IsLenient is set if the table accepts a missing or renamed field for the column.
	IsLenient bool
}

// isStrict reports whether a missing or renamed field is an error.
func (c Column) isStrict() bool { return c.IsUsed && !c.IsLenient }

// A Reader has the columns against which records are resolved. It is safe for concurrent use.
type Reader struct {
	// Columns is called only while the job runs.
	Columns func() []Column
	// Zone is the time zone of a timestamptz without an offset.
	Zone *time.Location
	// Subjects has the subjects that the schemas are expected in.
	Subjects []string
	// IsEnvelope is set if the columns are those of the members before and after.
	IsEnvelope bool

	conversions sync.Map // the writer's *Shape -> conversion
}

// Resolve returns the result of the last successful call of [Decoder.JSON] with the reader's columns, or nil if it needs no
// change. The result is valid until the next call. Every error is an [Unavailable].
func (d *Decoder) Resolve(ctx context.Context, reader *Reader) (_ []byte, err error) {
	if d.shape == nil {
		return nil, nil
	}
	if d.cached.reader != reader || d.cached.writer != d.shape {
		convert, err := d.Registry.conversionOf(ctx, d.last.id, d.shape, reader)
		if err != nil {
			return nil, Unavailable{transforms.NoDeadLetter(err)}
		}
		d.cached = cachedConversion{reader, d.shape, convert}
		if convert == nil {
			d.addSplitter(reader)
		}
	}
	if d.cached.convert == nil {
		return nil, nil
	}

	d.resolved, err = d.cached.convert.apply(d.resolved[:0], value.View(d.buffer))
	if err != nil {
		return nil, Unusable(fmt.Errorf("schema %d does not match the table: %w", d.last.id, err))
	}
	return d.resolved, nil
}

type cachedConversion struct {
	reader  *Reader
	writer  *Shape
	convert conversion
}

func (r *Registry) conversionOf(ctx context.Context, id uint32, writer *Shape, reader *Reader) (conversion, error) {
	if c, ok := reader.conversions.Load(writer); ok {
		return c.(conversion), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if c, ok := reader.conversions.Load(writer); ok {
		return c.(conversion), nil
	}

	// Without the history, a schema that has all columns can still be read.
	var res resolver
	versions, err := r.historyOf(ctx, id, reader.Subjects)
	if schemaregistry.IsRefusal(err) {
		res.refusal = err
	} else if err != nil {
		return nil, fmt.Errorf("the versions of schema %d: %w", id, schemaregistry.WithRemedy(err))
	}
	var c conversion
	if reader.IsEnvelope {
		c = res.envelope(reader.Columns(), writer, versions)
	} else {
		c = res.branches("", reader.Columns(), writer, versions)
	}
	reader.conversions.Store(writer, c)
	return c, nil
}

// historyOf returns the shapes in the other versions of a schema. The caller holds the lock.
func (r *Registry) historyOf(ctx context.Context, id uint32, subjects []string) (h history, _ error) {
	versions, err := r.client.OtherVersions(r.request(ctx), int(id), subjects)
	if err != nil {
		return nil, err
	}

	for _, v := range versions {
		shapes, ok := r.shapes[v.ID]
		if !ok {
			// A version that cannot be used is an error only for the records that have it.
			if codec, err := r.compile(v.Schemas); err == nil {
				shapes = codec.Shapes()
			}
			r.shapes[v.ID] = shapes
		}
		for _, s := range shapes {
			h = append(h, version{s, v.IsEarlier})
		}
	}
	return h, nil
}
