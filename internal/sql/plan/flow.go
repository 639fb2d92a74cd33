package plan

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strconv"

	"github.com/millrace/millrace/internal/sql/columnar"
	"github.com/millrace/millrace/internal/sql/value"
	"github.com/millrace/millrace/internal/sql/vector"
	"github.com/millrace/millrace/internal/util/usercode"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/transforms"
)

// This file wraps the operators of package columnar in transforms.

// A flow is a bounded stream of batches whose transforms have not been added yet. Its branches are separate inputs, as of a
// union. Each becomes one transform, which runs all its stages on a batch while that is in the processor's caches.
type flow []branch

// A branch is an input and the stages that follow it. Exactly one of batches, rows and source is set.
type branch struct {
	batches   model.PCollection[*vector.Batch]
	rows      model.PCollection[Pair]
	collector *columnar.Collector // of rows
	source    *columnar.Source

	// A source is read when the collections in after have ended, and, if isLast is set, the earlier branches too.
	after  []completion
	isLast bool
	// gate can delay the source of batches or rows. It may be nil.
	gate *Gate

	stages []columnar.Stage
}

// A completion is a collection without elements. Its watermark tells when some transforms have processed all their input.
type completion = model.PCollection[Pair]

// flowFrom returns the results of an operator whose sinks have the given completions.
func flowFrom(source columnar.Source, after ...completion) flow {
	return flow{{source: &source, after: after}}
}

// then returns f with a further stage.
func (f flow) then(stage columnar.Stage) flow {
	f = slices.Clone(f)
	for i := range f {
		f[i].stages = append(slices.Clip(f[i].stages), stage)
	}
	return f
}

// finally returns f followed by the rows that one of its stages has held back.
func (f flow) finally(source columnar.Source, after ...completion) flow {
	return append(slices.Clip(f), branch{source: &source, after: after, isLast: true})
}

// delayed returns f with as many branches as possible waiting for some work. IsDone reports whether it has completed.
func (f flow) delayed(until completion, isDone func() bool) flow {
	f = slices.Clone(f)
	for i := range f {
		if f[i].source != nil {
			f[i].after = append(slices.Clip(f[i].after), until)
		} else if gate := f[i].gate; gate != nil {
			gate.conditions = append(gate.conditions, isDone)
		}
	}
	return f
}

// A Gate asks a source to wait until the joins that consume its rows are ready. A source that ignores it is still correct,
// but its rows must then be stored.
type Gate struct{ conditions []func() bool }

// IsOpen reports whether the source should read. It may be called from any goroutine, and on a nil Gate.
func (g *Gate) IsOpen() bool {
	return g == nil || !slices.ContainsFunc(g.conditions, func(isDone func() bool) bool { return !isDone() })
}

// consume adds the transforms of a flow that ends in the sinks of an operator.
func (b *builder) consume(f flow, name string, newSink func() columnar.Sink) completion {
	return b.run(f, name, func(func(Pair)) columnar.Sink { return newSink() })
}

// run adds the transforms of a flow, and returns the pairs that its sinks emit.
func (b *builder) run(f flow, name string, newSink func(emit func(Pair)) columnar.Sink) model.PCollection[Pair] {
	var outputs []model.PCollection[Pair]
	unawaited := 0 // the first output that no later branch has waited for
	for _, br := range f {
		if br.isLast {
			earlier := transforms.FilterMap(flatten(outputs[unawaited:]), dropPair, b.names.Named("end of rows"))
			br.after = append(slices.Clip(br.after), earlier)
			unawaited = len(outputs)
		}
		outputs = append(outputs, checked(b.runBranch(br, name, newSink)))
	}
	return flatten(outputs)
}

func dropPair(_, _ *Pair) bool { return false }

func flatten(collections []model.PCollection[Pair]) model.PCollection[Pair] {
	if len(collections) == 1 {
		return collections[0]
	}
	return checked(transforms.Flatten(collections...))
}

func (b *builder) runBranch(br branch, name string, newSink func(emit func(Pair)) columnar.Sink) model.PCollection[Pair] {
	if source := br.batches.Collection(); source != nil {
		br.stages = slices.Concat(b.progress().countRows(source.Producer.Name), br.stages)
	}

	interrupt := b.Interrupt
	chain := func(emit func(Pair)) columnar.Sink {
		sink := newSink(emit)
		for _, stage := range slices.Backward(br.stages) {
			sink = stage(sink)
		}
		return func(batch *vector.Batch) {
			interrupt.checkStep()
			sink(batch)
		}
	}

	switch {
	case br.source != nil:
		start := func(emit func(Pair)) func(Pair) {
			read := br.source.NewReader(chain(emit))
			return func(partition Pair) { read(int(partition.Key.Word(0).N)) }
		}
		return transforms.ParDo(b.partitions(br.source.Partitions, br.after), &branchTask[Pair]{start: start, interrupt: interrupt}, b.names.Named(name))
	case br.collector != nil:
		start := func(emit func(Pair)) func(Pair) {
			write := br.collector.NewWriter(chain(emit))
			return func(row Pair) { write(row.Value) }
		}
		return transforms.ParDo(br.rows, &branchTask[Pair]{start: start, interrupt: interrupt}, b.names.Named(name))
	}
	start := func(emit func(Pair)) func(*vector.Batch) { return chain(emit) }
	return transforms.ParDo(br.batches, &branchTask[*vector.Batch]{start: start, interrupt: interrupt}, b.names.Named(name))
}

// partitions returns the numbers below n as keys, spread over all tasks, once the given transforms have completed.
func (b *builder) partitions(n int, after []completion) model.PCollection[Pair] {
	numbers := make([]Pair, n)
	for i := range numbers {
		numbers[i].Key = value.RowOf([]value.Kind{value.Int}, value.Value{N: int64(i)})
	}
	list := transforms.CreateList(b.pipeline, numbers, b.names.Named(strconv.Itoa(n)+" partitions"))
	source := checked(list).Collection().Producer
	b.operatorOf(source).Constant = true
	b.progress().isInternal[source.Name] = true

	groups := transforms.GroupByKey(flatten(append(slices.Clip(after), list)), b.names.Named("end of input"))
	return transforms.Do(groups, func(_ context.Context, e model.Element[model.KV[value.Row, iter.Seq[value.Row]]], out transforms.Output[Pair]) error {
		out.Emit(Pair{Key: e.Value.Key})
		return nil
	}, b.names.Named("partition"))
}

// A branchTask runs a branch in one task.
type branchTask[T any] struct {
	start     func(emit func(Pair)) func(T)
	interrupt *Interrupt
	consume   func(T) // nil until the first element, because many tasks receive none
	out       transforms.Output[Pair]
	// isEmitting is set while the transforms downstream run.
	isEmitting bool
}

// Instance implements [transforms.Instancer].
func (t *branchTask[T]) Instance() transforms.DoFn[T, Pair] {
	return &branchTask[T]{start: t.start, interrupt: t.interrupt}
}

// Process implements [transforms.DoFn].
func (t *branchTask[T]) Process(_ context.Context, e model.Element[T], out transforms.Output[Pair]) error {
	if t.consume == nil {
		t.consume = t.start(t.emit)
	}
	t.out = out
	defer t.interrupt.endSkippedStep()
	err := value.Try(func() { t.consume(e.Value) })
	if err == nil {
		return nil
	}

	// The element is a batch or the number of a partition, so the error should not show it.
	_, isOfRow := errors.AsType[*RowFailure](err)
	if !isOfRow && !t.isEmitting {
		err = &RowFailure{Err: err, IsOfBatch: true}
	}
	panic(usercode.Failure{Err: err})
}

func (t *branchTask[T]) emit(p Pair) {
	t.isEmitting = true
	t.out.Emit(p)
	t.isEmitting = false
}
