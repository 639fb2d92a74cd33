package rehearsal

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"strconv"
	"sync"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/rehearsal/protocol"
	"github.com/millrace/millrace/internal/sinkcontract/mirror"
	"github.com/millrace/millrace/internal/util/canonical"
	"github.com/millrace/millrace/model"
	"github.com/millrace/millrace/model/sink"
)

// An outputSpec is the spec of a Write, a ForEach or a Print.
type outputSpec interface {
	// EmitType returns the type engine.Emit[T] of the transform's input.
	EmitType() reflect.Type
}

// A recorder replaces a Write, ForEach or Print during a rehearsal, and writes the transform's input to the record file.
type recorder struct {
	name     string
	emitType reflect.Type
	out      *recordFile
	// appendKey is the sink's AppendKey method ([sink.Keyed]), which has no side effects, or the zero Value.
	appendKey reflect.Value
	// panesReplaceEarlier is set if each pane replaces the earlier ones of its key and window.
	panesReplaceEarlier bool
}

// A sinkRecorder replaces a real sink. It reports the real sink's description, target and changelog mode, so that an
// upgrade treats it like that sink. It discards any output that is pending commit in the checkpoint.
type sinkRecorder struct {
	*recorder
	description, target string
	takesUpserts        bool
	keyRows             *mirror.KeyRows
}

func (sinkRecorder) Commit(context.Context, []sink.Committable) error { return nil }
func (sinkRecorder) Abort(context.Context, []sink.Committable) error  { return nil }
func (s sinkRecorder) Writes() any                                    { return s }
func (s sinkRecorder) Describe() string                               { return s.description }
func (s sinkRecorder) Target() string                                 { return s.target }
func (s sinkRecorder) TakesUpserts() bool                             { return s.takesUpserts }
func (s sinkRecorder) KeyRows() *mirror.KeyRows                       { return s.keyRows }

// UpsertKey returns the key function of an upsert sink, or nil. The checkpoint's ledger is sorted by that key.
func (s sinkRecorder) UpsertKey() func(dst []byte, v any) []byte {
	if !s.appendKey.IsValid() {
		return nil
	}
	return func(dst []byte, v any) []byte {
		return s.appendKey.Call([]reflect.Value{reflect.ValueOf(dst), reflect.ValueOf(v)})[0].Bytes()
	}
}

// newRecorder returns the spec that records the input of n under the given name.
func newRecorder(n *model.Node, name string, out *recordFile) engine.FusedSpec {
	r := &recorder{name: name, emitType: n.Spec.(outputSpec).EmitType(), out: out}
	in := n.Inputs[0]
	w, isSink := n.Spec.(interface {
		Writes() any
		Target() string
	})
	if isSink {
		bytes := reflect.TypeFor[[]byte]()
		keyFunc := reflect.FuncOf([]reflect.Type{bytes, reflect.PointerTo(in.Type)}, []reflect.Type{bytes}, false)
		if m := reflect.ValueOf(w.Writes()).MethodByName("AppendKey"); m.IsValid() && m.Type() == keyFunc && takesUpserts(w.Writes()) {
			r.appendKey = m
		}
	}
	r.panesReplaceEarlier = (r.appendKey.IsValid() || in.Type.Implements(reflect.TypeFor[keyedElement]())) && hasAccumulatingPanes(in)
	if isSink {
		return sinkRecorder{r, engine.Describe(n), w.Target(), takesUpserts(w.Writes()), mirror.KeyRowsOf(w.Writes())}
	}
	return r
}

// takesUpserts reports whether s writes upserts by key. Other sinks may have no key function configured.
func takesUpserts(s any) bool {
	c, ok := s.(sink.Changing)
	if !ok {
		return false
	}
	mode, _ := c.Changelog()
	return mode == sink.Upserts
}

// hasAccumulatingPanes reports whether collection c derives from an aggregation in accumulating mode, such that each
// pane yields exactly one element with the pane's key and window.
func hasAccumulatingPanes(c *model.Collection) bool {
	for {
		n := c.Producer
		if t := n.Traits; t.OneRow && t.AwaitsWindows {
			return c.Windowing.Strategy.Panes == model.Accumulating
		} else if !t.KeepsAll || !t.KeepsKeys || t.Rewindows || len(n.Inputs) != 1 || n.Class != model.Fused && !engine.IsRedistributionOnly(n) {
			return false
		}
		c = n.Inputs[0]
	}
}

// Fuse implements [engine.FusedSpec].
func (r *recorder) Fuse(op *engine.Op, _ [][]any) any {
	windowing := op.Node.Inputs[0].Windowing
	_, merging := windowing.Strategy.Windows.(model.MergingWindowFn)
	// The final result does not depend on firing times if each pane is retracted by the next pane, or if it is replaced
	// by the next pane and windows do not merge.
	timingIndependent := windowing.TakenBack != nil || r.panesReplaceEarlier && !merging
	record := engine.ExplodeWindows(op, windowing, func(m *model.Meta, v *reflect.Value) {
		if op.Failed() {
			return
		}
		op.Enter(m, v.Addr().Interface())
		value, err := canonical.Text(*v)
		if err == nil {
			err = r.out.write(protocol.Record{
				Sink: r.name, Key: r.keyOf(*v), Value: value, Window: m.Window, Retraction: m.Pane.Retraction,
				Speculative: !timingIndependent && (m.Pane.Timing == model.Early || m.Pane.Timing == model.Late || !m.Pane.First),
				Replaces:    r.panesReplaceEarlier, Pane: m.Pane.Index,
			})
		}
		if err != nil {
			op.Fail(m, v.Type().String(), fmt.Errorf("recording the element: %w", err)) // a cyclic value cannot be printed
			return
		}
		op.Counts.Written++
	})
	return reflect.MakeFunc(r.emitType, func(args []reflect.Value) []reflect.Value {
		v := args[1].Elem()
		record(args[0].Interface().(*model.Meta), &v)
		return nil
	}).Interface()
}

// keyedElement is implemented by [model.KV].
type keyedElement interface{ AnyKey() any }

// keyOf returns the key under which v is compared. If neither the sink nor the type defines one, the leading field
// serves as the key. That guess affects only how differences are grouped.
func (r *recorder) keyOf(v reflect.Value) string {
	if r.appendKey.IsValid() {
		key := r.appendKey.Call([]reflect.Value{reflect.ValueOf([]byte(nil)), v.Addr()})[0]
		return strconv.Quote(string(key.Bytes()))
	}
	text, _ := canonical.Text(canonical.GuessKey(v)) // cannot fail, because the whole value was already converted to text
	return text
}

// A recordFile receives the records of all tasks. It need not be transactional, because a rehearsal never restarts.
type recordFile struct {
	mu      sync.Mutex
	file    *os.File
	buffer  *bufio.Writer
	encoder *json.Encoder
}

func createRecordFile(path string) (*recordFile, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	buffer := bufio.NewWriter(file)
	return &recordFile{file: file, buffer: buffer, encoder: json.NewEncoder(buffer)}, nil
}

func (f *recordFile) write(r protocol.Record) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.encoder.Encode(r)
}

func (f *recordFile) close() error { return errors.Join(f.buffer.Flush(), f.file.Close()) }
