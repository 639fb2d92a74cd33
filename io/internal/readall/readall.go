// Package readall implements ReadAll for the file formats: it reads the files that elements name.
//
// Names are shuffled to a fixed number of queues, which are the keys of a stateful transform. A queue reads its first
// file in chunks, one per timer call, so that checkpoints and backpressure take effect between them (queue.go). An open
// file is only a cache of the stored position (reader.go). A file that cannot be read leaves its queue through a second
// output or through quarantine (failure.go).
//
// Invariant: the stored position of a file follows exactly the rows that were emitted, and until its last row, the
// output watermark stays at or before the watermark at which its name was produced.
package readall

import (
	"errors"
	"hash/crc32"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/dofn"
	"github.com/millrace/millrace/internal/state/binding"
	"github.com/millrace/millrace/io/files"
	"github.com/millrace/millrace/io/internal/failedfiles"
	"github.com/millrace/millrace/io/internal/filesource"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/coder"
	"github.com/millrace/millrace/model/source"
	"github.com/millrace/millrace/transforms"
)

// queueCount is the maximum number of files that a transform reads in parallel.
const queueCount = 64

// A Format returns the file source for one name.
type Format[T any] func(name string) source.Source[T]

// Read returns the rows of the named files, each with the name of its file.
func Read[T any](names model.PCollection[string], format Format[T], allowMissing bool, opts []model.Option) (rows model.PCollection[model.KV[string, T]]) {
	p := names.Pipeline()
	failed, opts := model.PartRequests[failedfiles.Request](opts)
	p.InScope(p.ScopeName("ReadAll", opts), func() { rows = read(names, format, allowMissing, failed) })
	return rows
}

// ReadWithBadRows is like [Read] for a format whose elements hold a row, or else a bad row. The stateful transform has
// the same name, so an upgrade can switch between the two.
func ReadWithBadRows[E, T, B any](names model.PCollection[string], format Format[E], allowMissing bool, unpack func(*E) (T, *B), opts []model.Option) (rows model.PCollection[model.KV[string, T]], bad model.PCollection[B]) {
	p := names.Pipeline()
	failed, opts := model.PartRequests[failedfiles.Request](opts)
	p.InScope(p.ScopeName("ReadAll", opts), func() {
		all := read(names, format, allowMissing, failed)
		rows = transforms.FilterMap(all, func(e *model.KV[string, E], out *model.KV[string, T]) bool {
			row, invalid := unpack(&e.Value)
			*out = model.KVOf(e.Key, row)
			return invalid == nil
		})
		bad = transforms.FilterMap(all, func(e *model.KV[string, E], out *B) bool {
			_, invalid := unpack(&e.Value)
			if invalid != nil {
				*out = *invalid
			}
			return invalid != nil
		})
	})
	return rows, bad
}

func read[T any](names model.PCollection[string], format Format[T], allowMissing bool, failed []failedfiles.Request) model.PCollection[model.KV[string, T]] {
	sample, eventTime := filesource.WithoutEventTimes(format("**")) // any directory may supply a column
	d := readDefinition(names, allowMissing, func(op *engine.Op, consumers []any) opener { return newOpener(op, format, consumers) })
	d.Err = errors.Join(d.Err, filesource.ValidateForNames(sample.Files))
	d.Detail = sample.Files.Name
	d.Traits.Retimes = eventTime != nil
	d.Outputs = []reflect.Type{reflect.TypeFor[model.KV[string, T]]()}
	p := names.Pipeline()
	return model.OutputOf[model.KV[string, T]](p, addWithFailedFiles(p, d, failed), 0)
}

// addWithFailedFiles adds the transform d, with a second output if the user has asked for the failed files.
func addWithFailedFiles(p *model.Pipeline, d model.Definition, requests []failedfiles.Request) *model.Node {
	d.Err = errors.Join(d.Err, failedfiles.Check(requests))
	if len(requests) > 0 {
		d.Outputs = append(d.Outputs, reflect.TypeFor[files.FailedFile]())
	}
	n := p.Add(d)
	for _, r := range requests {
		r.Attach(p, n)
	}
	return n
}

// readDefinition adds the transform that assigns names to queues, and returns the one that reads them.
func readDefinition(names model.PCollection[string], allowMissing bool, newOpener func(*engine.Op, []any) opener) model.Definition {
	p := names.Pipeline()
	requests := model.Add1[model.KV[int, namedFile]](p, model.Definition{
		Kind: "AssignFiles", Class: model.Fused, Inputs: []model.Input{names}, Spec: engine.FuseFunc(assignToQueues),
		Err:     checkUnwindowed(names.Collection()),
		Appends: true, Instead: "insert transforms.Changes, and keep the names that it inserts",
	})

	cells := newQueueCells()
	layout, layoutErr := binding.Bind(nil, cells.list())
	hash, hashErr := coder.HashOf[int]()
	calls := func(op *engine.Op, outs [][]any, s binding.Scope) dofn.KeyedCalls[int, namedFile] {
		q := &queues{
			queueCells: cells, op: op, scope: s, open: newOpener(op, outs[0]), allowMissing: allowMissing,
			readers:        map[int]*fileReader{},
			isScripted:     slices.ContainsFunc(p.Nodes(), isScriptedSource),
			outlivesInput:  dofn.OutliveInput(op),
			quarantineGate: op.QuarantineGate(),
		}
		if len(outs) > failedfiles.Port {
			q.emitFailed = engine.Tee[files.FailedFile](outs[failedfiles.Port])
			q.discardsFailed = len(outs[failedfiles.Port]) == 0
		}
		dofn.LoadsByTimers(op)
		op.OnClose(q.close)
		return dofn.KeyedCalls[int, namedFile]{Process: q.add, OnTimer: q.onTimer, OnExpiry: q.onExpiry}
	}
	return model.Definition{
		Kind: "ReadFiles", Class: model.Exchange, Inputs: []model.Input{requests}, Err: errors.Join(layoutErr, hashErr),
		Spec: dofn.NewKeyedExchange(&dofn.KeyedSpec[int, namedFile]{Hash: hash, Layout: layout, Calls: calls}),
	}
}

// assignToQueues gives each name the timestamp at which its file holds the watermark. That is not the name's own
// timestamp, because rows are usually older than the notification of their file.
func assignToQueues(op *engine.Op, outs [][]any) any {
	next := engine.Tee[model.KV[int, namedFile]](outs[0])
	return engine.Emit[string](func(m *model.Meta, name *string) {
		queue := int(crc32.ChecksumIEEE([]byte(*name)) % queueCount)
		request := model.KVOf(queue, namedFile{Name: *name, Timestamp: m.Timestamp})
		next(&model.Meta{Timestamp: min(m.Timestamp, op.Watermark()), Window: model.GlobalWindow, Pane: model.NoPane}, &request)
	})
}

func checkUnwindowed(names *model.Collection) error {
	if names == nil || engine.IsGlobalWindowFn(names.Windowing.Strategy.Windows) {
		return nil
	}
	return errors.New("the names are windowed, but the rows of a file may span several windows; put the names into the global window with transforms.Window and windowing.Global, and window the rows instead")
}

func isScriptedSource(n *model.Node) bool {
	spec, ok := n.Spec.(engine.SourceSpec)
	return ok && spec.Lockstep()
}
