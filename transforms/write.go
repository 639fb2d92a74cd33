package transforms

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/sinkwriter"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
	"github.com/millrace/millrace/model/source"
)

// Write writes a collection to a sink: PCollection[T] -> nothing. For files, textio.Write and csvio.Write are
// shorter.
//
// Output is committed at the next checkpoint or, without checkpoints, at the end of the input. Each element
// therefore takes effect exactly once, even after a failure, unless the sink documents otherwise. See docs/connectors/sinks.md
// for the available sinks and for writing one.
//
// Each task writes one shard. If the sink requests a fixed number of shards, that many tasks write.
//
// A sink declares the kinds of change that it accepts ([sink.Changing]). Most are append-only and would write a
// retraction as a new element, so for them an input with retractions, from Retracting panes or a [Table], is a
// construction error without the option [model.WithRetractions]. [Changes] converts such an input to an append-only
// changelog.
//
// If the sink accepts upserts and the rows of a table may have been rekeyed, the latest row of each key wins, as for
// [Changes].
//
// If the sink stores rows by key in a database, a topic or another declared destination, the job fails when different
// rows of a table, or of a bounded aggregation, keep sharing a key there. See docs/guide/tables.md.
//
// State: none, except for such rows. The sink holds the written elements until they are committed.
func Write[T any](c model.PCollection[T], s sink.Sink[T], opts ...model.Option) {
	_, keyed := s.(sink.Keyed[T])
	d, shards := writeDefinition(c, s, keyed, opts)
	if d.Err == nil {
		if c = resolveRekeyedRows(c, s, opts); shards > 0 {
			c = reshuffle(c, shards, nil)
		}
		spec := sinkwriter.NewWriteSpec(s)
		d.Spec, spec.Shards = writeSpec{spec, outputTransformMarker{reflect.TypeOf(engine.Emit[T](nil))}}, shards
	}
	d.Inputs = inputList(c)
	c.Pipeline().Add(*d)
}

// writeDefinition returns the definition of a Write, without its input and spec, and the number of shards that s
// requests.
//
//go:noinline
func writeDefinition(c model.Input, s any, keyed bool, opts []model.Option) (d *model.Definition, shards int) {
	d = &model.Definition{Kind: "Write", Class: model.Fused, Options: opts}
	if d.Err = errors.Join(checkSink(s, keyed), checkSinkTarget(c, s), checkSinkAcceptsPanes(s, c, d)); d.Err != nil {
		return d, 0
	}
	// Pass the window function to the sink, because a file sink formats the directory names of calendar windows in the
	// windows' time zone.
	if w, ok := s.(interface{ WindowedBy(model.WindowFn) }); ok && c.Collection() != nil {
		w.WindowedBy(c.Collection().Windowing.Strategy.Windows)
	}
	if str, ok := s.(fmt.Stringer); ok {
		d.Detail = str.String()
	}
	if sharded, ok := s.(sink.Sharded); ok {
		shards = sharded.Shards()
	}
	return d, shards
}

// checkSinkTarget returns an error if the target of s is also written, or read, by another transform of the pipeline.
func checkSinkTarget(c model.Input, s any) error {
	target := exclusiveSinkTarget(s)
	if target == "" {
		return nil
	}
	if f, ok := s.(interface{ Replaces() []string }); ok {
		if err := checkOutputNotRead(c.Pipeline().Nodes(), f.Replaces()); err != nil {
			return err
		}
	}
	for _, n := range c.Pipeline().Nodes() {
		if w, ok := n.Spec.(interface{ Target() string }); ok && w.Target() == target {
			return fmt.Errorf("%s at %v also writes to %s, and one would overwrite the other; write to another location, or merge the collections first with transforms.Flatten", n.Name, n.Site, target)
		}
	}
	return nil
}

// checkOutputNotRead returns an error if a source matches one of the output files, because the next job would read this
// job's output and then overwrite it.
func checkOutputNotRead(nodes []*model.Node, files []string) error {
	for _, n := range nodes {
		spec, ok := n.Spec.(engine.SourceSpec)
		if !ok {
			continue
		}
		if reader, ok := source.As[interface{ Finds(file string) bool }](spec.Reads()); ok && slices.ContainsFunc(files, reader.Finds) {
			return fmt.Errorf("%s at %v matches the output files, so the next job would read this job's output; write to another directory, or narrow the input pattern", n.Name, n.Site)
		}
	}
	return nil
}

// exclusiveSinkTarget returns the target of a sink that must be its only writer, or "".
func exclusiveSinkTarget(s any) string {
	if e, ok := s.(sink.Exclusive); ok {
		return e.Target()
	}
	return ""
}

func checkSink(s any, keyed bool) error {
	if s == nil {
		return errors.New("the sink is nil")
	}
	err := checkUpsertSink(s, keyed)
	if v, ok := s.(sink.Validator); ok {
		err = errors.Join(v.Validate(), err)
	}
	if d := mirror.OfSink(s); err == nil && d != nil && d.Validate != nil {
		return d.Validate(s)
	}
	return err
}
